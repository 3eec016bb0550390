package source

import (
	"maps"
	"slices"

	"github.com/dlnode/dlnode/internal/data/match"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// A KeptColumn says where a [Block] has a column of [Query.Kept]. Index is -1 unless the part stores it.
type KeptColumn struct {
	reader.GroupColumn
	At       int    // in the block's Table, or -1 if it is not there
	Declared string // if it is a partition, its entry in [Part.Types]
}

// Kept locates a column in a part. Without a footer, it assumes that the part stores any column that is no partition.
// The result's At is not set.
func (f *File) Kept(footer *reader.Footer, name string) KeptColumn {
	return KeptColumn{GroupColumn: f.locate(footer, name), Declared: f.partitionType(name)}
}

// partitionType returns the type that a log declares for a partition, or "".
func (f *File) partitionType(name string) string {
	keys := slices.Sorted(maps.Keys(f.Partition))
	if at := match.Column(keys, name); at >= 0 {
		return f.Types[keys[at]]
	}
	return ""
}

func (f *File) locate(footer *reader.Footer, name string) reader.GroupColumn {
	values := f.Values()
	if footer != nil {
		return Project(footer, []string{name}, values)[0]
	}
	keys := slices.Sorted(maps.Keys(values))
	if at := match.Column(keys, name); at >= 0 {
		return reader.GroupColumn{Name: name, Index: -1, Constant: values[keys[at]]}
	}
	return reader.GroupColumn{Name: name}
}

// keptInText locates the kept columns in a block of a text.
func (s *scan) keptInText(p *openPart, t *reader.Table) (kept []KeptColumn) {
	for _, name := range s.Kept {
		c := p.Kept(nil, name)
		c.At = match.Column(t.Columns(), name)
		kept = append(kept, c)
	}
	return kept
}

// keptInGroup splits the result of [scan.project] into the columns to decode and the kept ones.
func (s *scan) keptInGroup(
	p *openPart, columns []reader.GroupColumn,
) (decoded []reader.GroupColumn, kept []KeptColumn) {
	n := len(columns) - len(s.Kept)
	decoded = columns[:n:n]
	for _, c := range columns[n:] {
		at := slices.IndexFunc(decoded, func(d reader.GroupColumn) bool { return d.Index == c.Index })
		switch {
		case c.Index < 0:
			at = -1
		case at < 0 && s.DecodeKept:
			at, decoded = len(decoded), append(decoded, c)
		}
		kept = append(kept, KeptColumn{c, at, p.partitionType(c.Name)})
	}
	return decoded, kept
}
