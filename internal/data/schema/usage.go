// Package schema accounts for the fields of a table: its columns, and the keys of the objects in them. Each reader tells a [Usage] which
// fields it uses. The Usage lists the other fields, and finds the ratings among them: fields whose values seem to mark a record as right or
// wrong. Messages call a rating a verdict. A [Filter] selects the records by such a field.
//
// A key in the objects of a column is named COLUMN.KEY.
package schema

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/diag"
)

// The roles that several readers assign. Any other text is a role too.
const (
	Unused   = ""
	Input    = "input"
	Target   = "target"
	Selector = "filter"
	Feature  = "feature" // the preprocessing describes it, so it is not listed
)

// A Field says what a column or a key is used as.
type Field struct {
	Name    string   `json:"name"`
	Role    string   `json:"role,omitempty"`
	Ratings []string `json:"verdict,omitempty"` // the values of an unused field that look like ratings, the best last
	Problem string   `json:"problem,omitempty"` // set if a filter names this key, which no row has
}

// A Usage collects the roles and the values of fields. Names are matched without their case. The zero value is empty.
type Usage struct {
	all    []*tally
	byName map[string]*tally // by the original spelling, and by the case-folded name
}

// maxKeys bounds the number of keys that are listed for one column, whose objects may be maps with any keys.
const maxKeys = 50

func (u *Usage) field(name string) *tally {
	if t := u.byName[name]; t != nil {
		return t
	}
	if u.byName == nil {
		u.byName = map[string]*tally{}
	}
	folded := strings.ToLower(strings.TrimSpace(name))
	t := u.byName[folded]
	if t == nil {
		t = &tally{Field: Field{Name: name}}
		u.all = append(u.all, t)
	}
	u.byName[name], u.byName[folded] = t, t
	return t
}

// List adds fields, which are unused until they get a role.
func (u *Usage) List(names ...string) {
	for _, name := range names {
		u.field(name)
	}
}

// Assign gives fields a role. It skips empty names.
func (u *Usage) Assign(role string, names ...string) {
	for _, name := range names {
		if name != "" {
			u.field(name).Role = role
		}
	}
}

// Role returns the role of a field.
func (u *Usage) Role(name string) string { return u.field(name).Role }

// NotRating declares that fields are not ratings, whatever their values are.
func (u *Usage) NotRating(names ...string) {
	for _, name := range names {
		u.field(name).notRating = true
	}
}

// AssumeRating declares that fields are ratings unless they are constant.
func (u *Usage) AssumeRating(names ...string) {
	for _, name := range names {
		u.field(name).assumed = true
	}
}

// Enter treats the keys of the objects in a column as fields, except the keys for which read is true. Such a column may
// hold lists of objects.
func (u *Usage) Enter(name string, read func(key string) bool) { u.field(name).read = read }

// Sampled reports whether row i of n should be observed. The sample consists of runs of rows from all parts of the
// table, since a table may be sorted or periodic.
func Sampled(i, n int) bool {
	const run, runs = 256, 64
	return i/run%(1+n/(run*runs)) == 0
}

// Observe looks at the values of a row.
func (u *Usage) Observe(header []string, fields [][]byte) {
	for i, name := range header {
		t := u.field(name)
		if t.read == nil && (t.Role != Unused || t.notRating) {
			continue
		}
		entries, isList := entriesOf(fields[i])
		if entries == nil || isList && t.read == nil {
			t.add(fields[i])
			continue
		}
		for _, entry := range entries {
			u.observeKeys(t, objectOf(entry))
		}
	}
}

// observeKeys looks at the values of an object in a column.
func (u *Usage) observeKeys(of *tally, o object) {
	for _, key := range slices.Sorted(maps.Keys(o)) {
		name := of.Name + "." + key
		if of.read != nil && of.read(key) {
			continue
		}
		if u.byName[name] == nil {
			if of.keys == maxKeys {
				continue
			}
			of.keys++
		}
		u.field(name).add(o[key])
	}
}

// Fields returns all fields but the features.
func (u *Usage) Fields() (all []Field) {
	for _, t := range u.all {
		if t.Role != Feature {
			all = append(all, Field{t.Name, t.Role, t.ratings(), t.Problem})
		}
	}
	return all
}

// Named returns the names of the fields with a role.
func Named(fields []Field, role string) (names []string) {
	for _, f := range fields {
		if f.Role == role {
			names = append(names, f.Name)
		}
	}
	return names
}

// Describe lists fields by their roles.
func Describe(fields []Field) string {
	var roles, parts []string
	for _, f := range fields {
		if f.Role == Unused || slices.Contains(roles, f.Role) {
			continue
		}
		names := list(Named(fields, f.Role))
		if names != f.Role {
			names += " as " + f.Role
		}
		roles, parts = append(roles, f.Role), append(parts, names)
	}
	if unused := Named(fields, Unused); unused != nil {
		parts = append(parts, "unused: "+list(unused))
	}
	return "columns: " + strings.Join(parts, "; ")
}

func list(names []string) string {
	for i, name := range names {
		if len(column.Trim([]byte(name))) == 0 {
			names[i] = "(unnamed)"
		}
	}
	return diag.List(names)
}

// Doubt returns the message about an unused field with Ratings. remedy returns the advice on how to apply a filter.
func (f Field) Doubt(remedy func(filter string) string) string {
	worst, best := f.Ratings[0], f.Ratings[len(f.Ratings)-1]
	some := remedy(f.Name + "=" + best)
	if _, isGrade := gradeOf(best); isGrade && len(f.Ratings) == 2 { // the field may as well mark the wrong rows
		some += fmt.Sprintf(" (or =%s, if %s means wrong)", worst, best)
	}
	return fmt.Sprintf("%s has values that look like a verdict (%s), but all are taken as right; to keep only some, %s; to keep all, %s",
		f.Name, diag.List(f.Ratings), some, remedy(f.Name+"="+anyValue))
}
