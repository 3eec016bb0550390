package tabular

import (
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/column"
)

// AddCategories extends the categorical features that were fitted to a sample. valuesOf returns further values that the
// whole table is known to have in a column.
func (r *Fitted) AddCategories(valuesOf func(column string) []string) {
	if r.Given.Features != nil {
		return
	}
	known := r.encoder()
	for k := range r.Transform.Columns {
		c := &r.Transform.Columns[k]
		if len(c.Names) == 0 || r.Type(r.header.Find(c.Name)).Classes != nil { // a part numbers its classes itself
			continue
		}
		added := map[string]string{} // by its folded form
		for _, value := range valuesOf(c.Name) {
			name := column.Trim([]byte(value))
			at, missing := known.category(k, name)
			if isNew := missing == nil && at < 0 && !column.IsMissing(name) && !c.Read.NA.Has(name, c.Read.Comma); isNew {
				added[folding(c.Read.Signs)(string(name))] = string(name)
			}
		}
		maps.DeleteFunc(added, func(_, name string) bool { return !utf8.ValidString(name) })
		if len(c.Names)+len(added) <= column.MaxNames {
			c.Names = slices.AppendSeq(slices.Clone(c.Names), maps.Values(added))
			slices.Sort(c.Names)
		}
	}
}
