package tabular

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/nested"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/source"
)

// A list of IDs is encoded like a text: as indices for an embedding with mask_zero, padded with zeros at the end. An
// empty list is encoded as one missing ID. So every sample has an index, and the embedding never reads the row of
// padding.

// MaxListLen is the largest [IDListColumn.MaxLen].
const MaxListLen = 1024

// IDListColumn is the preprocessing of a column with lists of IDs. It has MaxLen values in x: for each of the last IDs
// of a list, 1 plus [column.HashID] modulo Bins − 1, and then zeros.
type IDListColumn struct {
	Name   string       `json:"name"`
	MaxLen int          `json:"maxlen"`
	Bins   int          `json:"bins"`         // rows of its embedding, including row 0 for padding
	NA     column.Marks `json:"na,omitempty"` // markers that stand for a null, as a list or as an element

	// These describe the training rows.
	Gaps     float64 `json:"gaps,omitempty"`     // share of the rows whose list is empty or missing
	Integers bool    `json:"integers,omitempty"` // all IDs were integers
}

// ListInput returns the name of the model input for a column with lists of IDs.
func ListInput(name string) string { return "list_" + InputName(name) }

// ListRange returns the range x[lo:hi] of list k. The lists precede the ID columns.
func ListRange(t *Transform, k int) (lo, hi int) {
	lo = (&Transform{Pictures: t.Pictures, Texts: t.Texts, Tokenizer: t.Tokenizer, IDLists: t.IDLists[:k]}).Len()
	return lo, lo + t.IDLists[k].MaxLen
}

// listNames returns the names of some columns of lists.
func listNames(lists []IDListColumn) (names []string) {
	for _, c := range lists {
		names = append(names, c.Name)
	}
	return names
}

// usualListLen is the number of IDs that are parsed without an allocation.
const usualListLen = 64

// ids returns the IDs in a field. It uses the memory of buffer.
func (c *IDListColumn) ids(buffer [][]byte, field []byte) ([][]byte, error) {
	if b := column.Trim(field); column.IsMissing(b) || c.NA.Has(b, false) {
		return nil, nil
	}
	ids, ok := nested.AppendIDs(buffer[:0], field)
	if !ok {
		return nil, fmt.Errorf(`%q is not a list of IDs, such as [17, 4] or ["a", "b"]`, column.Short(field))
	}
	if c.NA != nil {
		ids = slices.DeleteFunc(ids, func(id []byte) bool { return c.NA.Has(id, false) })
	}
	return ids, nil
}

// lacks reports whether a field is a missing or an empty list.
func (c *IDListColumn) lacks(field []byte) bool {
	ids, err := c.ids(nil, field)
	return err == nil && len(ids) == 0
}

// encode fills x, of length MaxLen. It calls warn, unless that is nil, at most once for each kind of warning.
func (c *IDListColumn) encode(field []byte, x []float32, warn func(column.Warning)) error {
	var buffer [usualListLen][]byte
	ids, err := c.ids(buffer[:], field)
	if err != nil {
		return fmt.Errorf("column %s: %w", c.Name, err)
	}
	report := func(doubt *column.Warning) {
		if doubt != nil && warn != nil {
			doubt.Column, doubt.Value = c.Name, column.Short(field)
			warn(*doubt)
		}
	}
	if len(ids) > c.MaxLen {
		const text = "the list has %d IDs, and only the last %d are read (maxlen of id_lists)"
		report(warning(column.TruncatedList, text, len(ids), c.MaxLen))
		ids = ids[len(ids)-c.MaxLen:]
	}
	report(c.check(ids))
	clear(x)
	if len(ids) == 0 {
		x[0] = c.index(nil)
	}
	for i, id := range ids {
		x[i] = c.index(id)
	}
	return nil
}

func (c *IDListColumn) index(id []byte) float32 {
	return float32(1 + column.HashID(c.Name, id)%uint64(c.Bins-1))
}

// check returns a warning if a list is unlike those of the training rows.
func (c *IDListColumn) check(ids [][]byte) *column.Warning {
	if len(ids) == 0 && c.Gaps == 0 {
		return warning(column.MissingValue, "the list is empty or missing, but every training row had an ID in it")
	}
	element := IDColumn{Integers: c.Integers}
	for _, id := range ids {
		if doubt := element.check(id, 0); doubt != nil {
			return doubt
		}
	}
	return nil
}

// lists fills the start of x with the lists of IDs, and returns the rest of x.
func (c *Encoder) lists(fields [][]byte, x []float32, warn func(column.Warning)) (rest []float32, _ error) {
	for k, at := range c.listPlaces() {
		list := &c.IDLists[k]
		if err := list.encode(fields[at], x[:list.MaxLen], warn); err != nil {
			return nil, err
		}
		x = x[list.MaxLen:]
	}
	return x, nil
}

// listPlaces returns the index in a row of each column of lists.
func (c *Encoder) listPlaces() []int {
	return c.places[len(c.places)-len(c.IDs)-len(c.IDLists):][:len(c.IDLists)]
}

// cell shows the indices of a list, such as [#4711 #17].
func (c *IDListColumn) cell(x []float32) Cell {
	var shown []string
	for _, index := range x[:c.MaxLen] {
		if index != 0 {
			shown = append(shown, fmt.Sprintf("#%d", int(index)))
		}
	}
	return Cell{c.Name, "[" + strings.Join(shown, " ") + "]"}
}

// addLists adds the lists of the options to a transform, with the gaps and the form of their IDs in some rows.
func (r *Fitted) addLists(ctx context.Context, t *Transform, rows []int) error {
	for _, c := range r.IDLists {
		c.NA = r.marksOf(c.Name)
		at := r.header.Find(c.Name)
		count := func(rows []int) (n idCounts, _ error) {
			buffer := make([][]byte, usualListLen)
			isText := func(id []byte) bool { return !isInteger(column.CanonicalID(id)) }
			err := r.EachOf(ctx, rows, []int{at}, func(_ int, fields [][]byte) error {
				switch ids, invalid := c.ids(buffer, fields[at]); {
				case invalid != nil: // encoding reports the row
				case len(ids) == 0:
					n.gaps++
				case slices.ContainsFunc(ids, isText):
					n.texts++
				}
				return nil
			})
			return n, err
		}
		var total idCounts
		err := parallel.Chunks(ctx, source.InFileOrder(rows), rowsPerTask, count, func(n idCounts) error {
			total.add(n)
			return nil
		})
		if err != nil {
			return err
		}
		c.Gaps, c.Integers = float64(total.gaps)/float64(len(rows)), total.texts == 0 && total.gaps < len(rows)
		t.IDLists = append(t.IDLists, c)
	}
	return nil
}

// validateLists checks the lists of a decoded transform.
func validateLists(t *Transform) error {
	for _, c := range t.IDLists {
		if c.MaxLen < 1 || c.MaxLen > MaxListLen || c.Bins < 2 || c.Bins > MaxIDBins {
			const text = "column %s: maxlen is %d and bins is %d, want 1 to %d and 2 to %d"
			return fmt.Errorf(text, diag.Short(c.Name), c.MaxLen, c.Bins, MaxListLen, MaxIDBins)
		}
	}
	return nil
}
