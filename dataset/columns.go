package dataset

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/tabular"
)

// Columns is the fitted preprocessing of a table. It converts a row to the input vector x: the pixels of each image column, the token
// IDs of each text column, the indices of each list of IDs, one index per ID column, then one value per numeric column
// and a one-hot vector per categorical column. Its method Encode fills x from a row, and Cells reconstructs the row
// from x.
type Columns = tabular.Transform

// Column is the preprocessing of one feature or target: the categories of a categorical column, or the center and scale of a numeric one.
type Column = tabular.Column

// tableInputs returns the shape of x and its parts. Without images, texts and IDs, x is a single input.
func tableInputs(c *Columns) (shape []int, parts []Part) {
	for _, p := range c.Pictures {
		parts = append(parts, Part{tabular.InputName(p.Name), []int{p.Steps.Height, p.Steps.Width, p.Steps.Channels()}})
	}
	for _, name := range tabular.Sequences(c) {
		parts = append(parts, Part{tabular.InputName(name), []int{c.Tokenizer.MaxLen}})
	}
	for _, list := range c.IDLists {
		parts = append(parts, Part{tabular.ListInput(list.Name), []int{list.MaxLen}})
	}
	if len(c.IDs) > 0 {
		parts = append(parts, Part{tabular.InputIDs, []int{len(c.IDs)}})
	}
	if len(parts) > 0 && len(c.Columns) > 0 {
		parts = append(parts, Part{tabular.InputTable, []int{(&Columns{Columns: c.Columns}).Len()}})
	}
	if len(parts) == 1 {
		return parts[0].Shape, parts
	}
	return []int{c.Len()}, parts
}

// ContinuousFeatures returns the indices of the continuous features of a table, which a numeric embedding takes. They
// count from the first feature that is no image, text or ID. The result is nil if the data has no other features of a
// table, and empty if none of them is continuous.
func (i Info) ContinuousFeatures() []int {
	if i.Preprocess == nil || i.Preprocess.Table == nil || len(i.Preprocess.Table.Columns) == 0 {
		return nil
	}
	return tabular.Continuous(i.Preprocess.Table)
}

func pictureNames(c *Columns) []string {
	return mapped(c.Pictures, func(p tabular.PictureColumn) string { return p.Name })
}

// mapped applies f to each element. It returns nil for an empty slice.
func mapped[A, B any](from []A, f func(A) B) (to []B) {
	to = slices.Grow(to, len(from))
	for _, a := range from {
		to = append(to, f(a))
	}
	return to
}
