package tabular

import (
	"maps"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// A file may store the labels of a target as class IDs, and declare their names. The classes then get these names.
// The IDs of any column may differ between files, so a transform stores the numbering that it was fitted with.

// numberClasses gives the class IDs of each column one meaning in all parts: that of the given model, if there is one.
func numberClasses(t *source.Records, o *Options) {
	for at, name := range t.Header[:t.OwnColumns()] {
		names := t.AllClasses(at)
		if names == nil {
			continue
		}
		isTarget := match.Column(o.TargetNames(), name) >= 0
		if o.Given.Features != nil && (!isTarget || o.Given.Targets != nil) {
			if stored := storedClasses(o.Given.Features, name); stored != nil || !isTarget {
				names = stored
			}
		}
		if names != nil && o.numbersClasses() {
			t.NumberClasses(at, names)
		}
	}
}

// AdoptClasses gives the class IDs of the table the numbering of a transform.
func (g Table) AdoptClasses(t *Transform) {
	numberClasses(g.Records, &Options{Given: Given{Features: t}})
}

// numbersClasses reports whether the IDs of each part stand for the names that this part declares.
func (c *Options) numbersClasses() bool { return !numerics.FirstClassNames.In(c.Numerics) }

// storedClasses returns the numbering of a column in a transform, or nil.
func storedClasses(t *Transform, name string) []string {
	columns := slices.Sorted(maps.Keys(t.Classes))
	if i := match.Column(columns, name); i >= 0 {
		return t.Classes[columns[i]]
	}
	return nil
}

// storeClasses adds the numbering of the columns that have been fitted to a transform.
func (r *Fitted) storeClasses(t *Transform) {
	var fitted []string
	if r.Given.Features == nil {
		fitted = Fields(t)
	}
	if r.Given.Targets == nil {
		fitted = append(fitted, r.TargetNames()...)
	}
	all := map[string][]string{}
	maps.Copy(all, t.Classes)
	for _, name := range fitted {
		all[name] = r.Type(r.header.Find(name)).Classes
	}
	maps.DeleteFunc(all, func(_ string, names []string) bool { return names == nil })
	t.Classes = nil
	if len(all) > 0 && r.numbersClasses() {
		t.Classes = all
	}
}

// nameClasses renames the classes that were found, if all are IDs of the declared names.
func (l *labelColumn) nameClasses(declared []string) {
	if len(match.Set(declared)) < len(declared) || slices.Contains(declared, "") {
		return
	}
	var names []string
	for _, class := range l.classes {
		id, err := strconv.Atoi(class)
		if err != nil || id < 0 || id >= len(declared) {
			return
		}
		names = append(names, declared[id])
	}
	l.classes = names
}

// translateIDs lets the IDs of the declared names stand for the given classes with these names. It does nothing for a
// model whose classes are named by their IDs.
func (l *labelColumn) translateIDs(declared []string) {
	isID := func(class string) bool {
		_, err := strconv.Atoi(class)
		return err == nil && !slices.Contains(declared, class)
	}
	if slices.ContainsFunc(l.classes, isID) {
		return
	}
	for id, name := range declared {
		if class := l.given.Find(name); class >= 0 {
			l.class[strconv.Itoa(id)] = class
		}
	}
}
