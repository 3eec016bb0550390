// Package account accounts for the fields of a table: its columns, and the keys of the objects in them. Each reader tells a [Census] what it
// uses. The census lists the rest, and finds those whose values look like a verdict on their record. A [Filter] settles such a field.
//
// A key in the objects of a column is named COLUMN.KEY.
package account

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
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
	Verdict []string `json:"verdict,omitempty"` // the values of an unused field that look like a verdict, the best last
}

// A Census collects the roles and the values of fields. Names are matched without their case. The zero value is empty.
type Census struct {
	all    []*tally
	byName map[string]*tally // as they were spelled, and folded
}

// maxKeys bounds the number of keys that are listed for one column, whose objects may be maps with any keys.
const maxKeys = 50

func (c *Census) field(name string) *tally {
	if t := c.byName[name]; t != nil {
		return t
	}
	if c.byName == nil {
		c.byName = map[string]*tally{}
	}
	folded := strings.ToLower(strings.TrimSpace(name))
	t := c.byName[folded]
	if t == nil {
		t = &tally{Field: Field{Name: name}}
		c.all = append(c.all, t)
	}
	c.byName[name], c.byName[folded] = t, t
	return t
}

// List adds fields, which are unused until they get a role.
func (c *Census) List(names ...string) {
	for _, name := range names {
		c.field(name)
	}
}

// Assign gives fields a role. It skips empty names.
func (c *Census) Assign(role string, names ...string) {
	for _, name := range names {
		if name != "" {
			c.field(name).Role = role
		}
	}
}

// Role returns the role of a field.
func (c *Census) Role(name string) string { return c.field(name).Role }

// Excuse declares that fields are no verdict, whatever their values are.
func (c *Census) Excuse(names ...string) {
	for _, name := range names {
		c.field(name).excused = true
	}
}

// Suspect declares that fields are a verdict unless they are constant.
func (c *Census) Suspect(names ...string) {
	for _, name := range names {
		c.field(name).suspect = true
	}
}

// Enter makes the keys of the objects in a column fields, except those for which read is true. Such a column may hold lists of objects.
func (c *Census) Enter(name string, read func(key string) bool) { c.field(name).read = read }

// Sampled reports whether row i of n is one to observe. These are runs of rows from all parts of a table, which may be sorted or periodic.
func Sampled(i, n int) bool {
	const run, runs = 256, 64
	return i/run%(1+n/(run*runs)) == 0
}

// Observe looks at the values of a row.
func (c *Census) Observe(header []string, fields [][]byte) {
	for i, name := range header {
		t := c.field(name)
		if t.read == nil && (t.Role != Unused || t.excused) {
			continue
		}
		entries, isList := entriesOf(fields[i])
		if entries == nil || isList && t.read == nil {
			t.add(fields[i])
			continue
		}
		for _, entry := range entries {
			c.observeKeys(t, objectOf(entry))
		}
	}
}

// observeKeys looks at the values of an object in a column.
func (c *Census) observeKeys(of *tally, o object) {
	for _, key := range slices.Sorted(maps.Keys(o)) {
		name := of.Name + "." + key
		if t := c.byName[name]; t != nil {
			t.unseen = false
		}
		if of.read != nil && of.read(key) {
			continue
		}
		if c.byName[name] == nil {
			if of.keys == maxKeys {
				continue
			}
			of.keys++
		}
		c.field(name).add(o[key])
	}
}

// Fields returns all fields but the features.
func (c *Census) Fields() (all []Field) {
	for _, t := range c.all {
		if t.unseen {
			all = append(all, Field{Name: t.Name, Role: Selector + ", but no entry of the sampled rows has that key"})
		} else if t.Role != Feature {
			all = append(all, Field{t.Name, t.Role, t.verdict()})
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

// Doubt says why a field with a Verdict matters. remedy returns the text that applies a filter.
func (f Field) Doubt(remedy func(filter string) string) string {
	worst, best := f.Verdict[0], f.Verdict[len(f.Verdict)-1]
	some := remedy(f.Name + "=" + best)
	if _, isGrade := gradeOf(best); isGrade && len(f.Verdict) == 2 { // the field may as well mark the wrong rows
		some += fmt.Sprintf(" (or =%s, if %s means wrong)", worst, best)
	}
	return fmt.Sprintf("%s has values that look like a verdict (%s), but all are taken as right; to keep only some, %s; to keep all, %s",
		f.Name, diag.List(f.Verdict), some, remedy(f.Name+"="+anyValue))
}
