package draft

import (
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// data writes the data section with the fields that differ from the defaults.
func (b *writer) data(d subject) {
	for _, n := range d.Notes {
		b.line("# %s.", n)
	}
	if len(d.Columns) > 0 && !b.published {
		if table, isTable := d.Spec.(*dataset.CSV); isTable && table.InPlace {
			b.line("# The columns, in a sample of the rows:")
		} else {
			b.line("# The columns:")
		}
		for _, c := range d.Columns[:min(len(d.Columns), maxColumns)] {
			b.line("#   %s", strings.Join(strings.Fields(c), " "))
		}
		if n := len(d.Columns) - maxColumns; n > 0 {
			b.line("#   and %d more", n)
		}
	}
	b.line("data:")
	b.line("  %s:", d.Spec.Kind())
	b.fields("    ", b.fieldsOf(d))
}

// fieldsOf returns the fields of the data section. A published dataset has none.
func (b *writer) fieldsOf(d subject) trait.Fields {
	if fields := trait.Of(d.Spec).Fields; fields != nil {
		return fields(b.published)
	}
	return nil
}

func (b *writer) fields(indent string, all trait.Fields) {
	for _, f := range all {
		switch nested, isSection := f.Value.(trait.Fields); {
		case f.Key == "":
			b.line("%s# %s", indent, f.Comment)
		case isSection:
			b.line("%s%s:", indent, f.Key)
			b.fields(indent+"  ", nested)
		case f.Comment == "":
			b.line("%s%s", indent, entry(f))
		default:
			b.line("%s%s # %s", indent, entry(f), f.Comment)
		}
	}
}

// entry formats the key and the value of a field as YAML.
func entry(f trait.Field) string {
	switch v := f.Value.(type) {
	case string:
		return f.Key + ": " + quote(v)
	case []string:
		return f.Key + ": " + list(v)
	case map[string][]string:
		return f.Key + ": " + advice.YAML(v)
	case []trait.Fields:
		var items []string
		for _, item := range v {
			var entries []string
			for _, member := range item {
				entries = append(entries, entry(member))
			}
			items = append(items, "{"+strings.Join(entries, ", ")+"}")
		}
		return f.Key + ": [" + strings.Join(items, ", ") + "]"
	}
	return f.Key + ": " + strings.ReplaceAll(fmt.Sprint(f.Value), " ", ", ") // a list of integers needs commas
}

const maxColumns = 40 // listed in the comments

// list formats strings as a YAML sequence.
func list(names []string) string { return advice.YAML(names) }

// quote formats a string as a YAML scalar, with quotes if necessary.
func quote(text string) string { return advice.YAML(text) }
