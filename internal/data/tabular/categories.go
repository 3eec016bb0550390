package tabular

import (
	"fmt"
	"slices"
)

// A sample is encoded and stored in its compact form, in which a category is its index, or -1 if the field has none of
// the categories. The model reads the expanded form, in which a category is a one-hot vector.

// CompactLen returns the length of the compact form of x.
func CompactLen(t *Transform) int {
	n := t.Len()
	for i := range t.Columns {
		n -= max(0, len(t.Columns[i].Names)-1)
	}
	return n
}

// HasCategories reports whether the two forms of x differ.
func HasCategories(t *Transform) bool {
	return slices.ContainsFunc(t.Columns, func(c Column) bool { return len(c.Names) > 0 })
}

// Expand converts the compact form in x[:compact] to the expanded form, which fills x. It fails for an invalid index.
func Expand(t *Transform, x []float32, compact int) error {
	end := len(x)
	for k := len(t.Columns) - 1; k >= 0; k-- {
		compact--
		v, n := x[compact], len(t.Columns[k].Names)
		if n == 0 {
			end--
			x[end] = v
			continue
		}
		if !(v >= -1 && v < float32(n) && v == float32(int(v))) {
			return fmt.Errorf("column %s: the category is %v, want an integer from -1 to %d", t.Columns[k].Name, v, n-1)
		}
		end -= n
		clear(x[end : end+n])
		if v >= 0 {
			x[end+int(v)] = 1
		}
	}
	return nil
}
