package source

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/columnar"
	"github.com/dlnode/dlnode/internal/data/match"
)

// This file joins what the parts of a table declare about a column.

// Type returns what is declared about a column by the first file that has it. Its zone, its precision and an
// unsupported type may come from any file.
func (r *Records) Type(at int) columnar.Type {
	if declared, ok := r.types[at]; ok {
		return declared
	}
	if at >= r.OwnColumns() {
		return columnar.Type{HasNulls: true}
	}
	var all columnar.Type
	found := false
	r.eachType(at, func(_ *part, t columnar.Type) {
		if !found {
			all, found = t, true
		}
		all.Zone, all.Unsupported = cmp.Or(all.Zone, t.Zone), cmp.Or(all.Unsupported, t.Unsupported)
		all.Strings = all.Strings || t.Strings
		if all.FloatBits == 0 || t.FloatBits == 32 {
			all.FloatBits = t.FloatBits
		}
	})
	return all
}

// eachType calls use with each part that has rows and a column, and with the type that it declares.
func (r *Records) eachType(at int, use func(*part, columnar.Type)) {
	for i := range r.parts {
		p := &r.parts[i]
		if own := p.column(at); own >= 0 && p.Len() > 0 {
			use(p, p.rowReader.(*tableFile).Type(own))
		}
	}
}

// SetType replaces what the files declare about a column.
func (r *Records) SetType(at int, t columnar.Type) {
	if r.types == nil {
		r.types = map[int]columnar.Type{}
	}
	r.types[at] = t
}

// AllClasses returns the class names that the parts declare for a column, in the order of their first appearance.
func (r *Records) AllClasses(at int) (names []string) {
	r.eachType(at, func(_ *part, t columnar.Type) {
		if !startsWith(names, t.Classes) {
			names = append(names, without(t.Classes, names)...)
		}
	})
	return names
}

// NumberClasses makes each class ID of a column an index into names, however its part numbers the classes. The ID of a
// class that is not among them is replaced by its name. A part that declares no classes keeps its values.
func (r *Records) NumberClasses(at int, names []string) {
	all := r.Type(at)
	r.eachType(at, func(p *part, t columnar.Type) {
		if t.Classes != nil {
			all.Classes, all.Categorical = names, t.Categorical
		}
		delete(p.renumber, at)
		if startsWith(names, t.Classes) {
			return
		}
		if p.renumber == nil {
			p.renumber = map[int]func([]byte) []byte{}
		}
		p.renumber[at] = newRenumbering(t, names).field
	})
	r.SetType(at, all)
}

// Renumbered applies [Records.NumberClasses] to a row that was read directly from the table's only part.
func (r *Records) Renumbered(fields []string) []string {
	if len(r.parts[0].renumber) > 0 {
		fields = slices.Clone(fields)
	}
	for at, renumber := range r.parts[0].renumber {
		fields[at] = string(renumber([]byte(fields[at])))
	}
	return fields
}

func startsWith(names, prefix []string) bool {
	return len(prefix) <= len(names) && slices.Equal(names[:len(prefix)], prefix)
}

// A renumbering holds the replacement of each class ID of a part.
type renumbering [][]byte

func newRenumbering(own columnar.Type, names []string) (all renumbering) {
	ids := match.Index(names)
	for _, name := range own.Classes {
		_, isNumber := column.Parse([]byte(name))
		if id, known := ids[name]; known {
			name = strconv.Itoa(id)
		} else if isNumber || !own.Categorical { // it would be taken for an ID, or is in a list
			name = strconv.Quote(name)
		}
		all = append(all, []byte(name))
	}
	return all
}

var listElement = regexp.MustCompile(`[^\[\],]+`)

// field converts an ID or a list of IDs.
func (r renumbering) field(field []byte) []byte {
	if len(field) > 0 && field[0] == '[' {
		return listElement.ReplaceAllFunc(field, r.field)
	}
	if id, err := strconv.Atoi(string(field)); err == nil && id >= 0 && id < len(r) {
		return r[id]
	}
	return field
}
