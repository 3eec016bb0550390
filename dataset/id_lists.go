package dataset

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/field"
)

// IDList describes a table column whose values are lists of IDs, such as genres or the last items seen. The column is
// the model input list_COLUMN, for an embedding with mask_zero and an input_dim of Bins.
type IDList struct {
	// The name of the column.
	Column string `yaml:"column" json:"column"`
	// The most IDs that are read of a list, up to 1024. A longer list keeps its last IDs, with a warning.
	MaxLen int `yaml:"maxlen" json:"maxlen"`
	// The number of rows that the IDs are hashed to, from 2 to 16777216. Row 0 is padding.
	Bins int `yaml:"bins" json:"bins"`
}

func (l IDList) name() string { return l.Column }

func (l IDList) unfitted() tabular.IDListColumn {
	return tabular.IDListColumn{Name: l.Column, MaxLen: l.MaxLen, Bins: l.Bins}
}

func listOf(c tabular.IDListColumn) IDList {
	return IDList{Column: c.Name, MaxLen: c.MaxLen, Bins: c.Bins}
}

// fields returns the list for a first job.
func (l IDList) fields() trait.Fields {
	return trait.Fields{{Key: "column", Value: l.Column}, {Key: "maxlen", Value: l.MaxLen}, {Key: "bins", Value: l.Bins}}
}

// checkLists returns an error for each invalid field of the lists. inputs has the names of the model's other inputs.
func (c *CSV) checkLists(inputs []string) error {
	var errs []error
	for i, l := range c.IDLists {
		const unique = "a name that no other input has (rename the column)"
		input := tabular.ListInput(l.Column)
		errs = append(errs, field.Within(fmt.Sprintf("id_lists[%d]", i), errors.Join(
			field.Given("column", l.Column, "the name of a column"),
			field.Check(!slices.Contains(inputs, input), "column", l.Column, unique),
			field.Between("maxlen", l.MaxLen, 1, tabular.MaxListLen),
			field.Between("bins", l.Bins, 2, tabular.MaxIDBins))))
		inputs = append(inputs, input)
	}
	return errors.Join(errs...)
}
