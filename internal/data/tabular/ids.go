package tabular

import (
	"fmt"

	"github.com/dlnode/dlnode/dataset/column"
)

// InputIDs is the name of the model input that holds one index for each ID column.
const InputIDs = "ids"

// The number of rows in the table of IDs.
const (
	DefaultIDBins = 1 << 20
	MaxIDBins     = 1 << 24 // larger indices are not exact in float32
)

// IDColumn is the preprocessing of a column of IDs. Its value in x is [column.HashID] modulo [Transform.IDBins].
type IDColumn struct {
	Name string       `json:"name"`
	NA   column.Marks `json:"na,omitempty"` // markers that are hashed like an empty field
}

// index returns the row of a field in a table of bins rows.
func (c *IDColumn) index(field []byte, bins int) float32 {
	if c.NA != nil && c.NA.Has(column.Trim(field), false) {
		field = nil
	}
	return float32(column.HashID(c.Name, field) % uint64(bins))
}

// idNames returns the names of the ID columns.
func idNames(t *Transform) (names []string) {
	for _, c := range t.IDs {
		names = append(names, c.Name)
	}
	return names
}

// validateIDs checks the ID columns of a decoded transform.
func validateIDs(t *Transform) error {
	if len(t.IDs) > 0 && (t.IDBins < 1 || t.IDBins > MaxIDBins) {
		return fmt.Errorf("id_bins is %d, want 1 to %d", t.IDBins, MaxIDBins)
	}
	return nil
}

// addIDs adds the ID columns of the options to a transform.
func (c *Options) addIDs(t *Transform) {
	for _, name := range c.IDs {
		t.IDs, t.IDBins = append(t.IDs, IDColumn{name, c.marksOf(name)}), c.IDBins
	}
}
