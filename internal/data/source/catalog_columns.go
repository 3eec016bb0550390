package source

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// A Layout is what the header or the footer of a part says about its columns.
type Layout struct {
	Path       string
	Keys       []string               // its partitions, except those that it also stores
	Stored     []string               // its other columns
	HasNulls   bool                   // it is JSON or Parquet, in which an absent column is a missing value
	LacksValue func(name string) bool // reports whether a column is absent, or missing in some row
}

func (l *Layout) columns() []string { return slices.Concat(l.Stored, l.Keys) }

// Visible returns the stored columns of a part that its [Part.Schema] has, which may be nil.
func Visible(stored, schema []string) []string {
	if schema == nil {
		return stored
	}
	declared := match.NewHeader(schema)
	return slices.DeleteFunc(slices.Clone(stored), func(name string) bool { return declared.Find(name) < 0 })
}

// Places returns the index of each column of a table among the columns of a part, or -1. The part may spell a column in
// another case, unless the table has that spelling too.
func Places(table, part []string) []int {
	places, own, all := make([]int, len(table)), match.NewHeader(part), match.Set(table)
	for i, name := range table {
		if places[i] = own.Find(name); places[i] >= 0 && part[places[i]] != name && all[part[places[i]]] {
			places[i] = -1
		}
	}
	return places
}

// Needs names the columns that a trained model reads.
type Needs struct {
	Columns  []string
	Optional []string // those that had gaps in training, and may therefore be absent from JSON and Parquet
}

// Beyond returns the needs without the columns that a part stores. Only the rest may come from a path.
func (n Needs) Beyond(stored []string) Needs {
	header := match.NewHeader(stored)
	n.Columns = slices.DeleteFunc(slices.Clone(n.Columns), func(name string) bool { return header.Find(name) >= 0 })
	return n
}

// Columns joins the columns of the parts of a table.
type Columns struct {
	AnyKeys  bool // the parts need not have any columns in common
	Numerics int

	names  []string
	joined []*Layout
}

// Join adds the columns of the parts of a split, which have rows. The training parts come first. If the parts don't
// fit, Join changes nothing, and its error wraps [ErrOtherColumns].
func (c *Columns) Join(s split.Split, parts []*Layout) error {
	first := parts[0]
	c.respell(first, c.names)
	columns := slices.Concat(first.Keys, first.Stored) // a guessed target is usually the last column
	for _, p := range parts[1:] {
		c.respell(p, slices.Concat(c.names, without(columns, c.names)))
		if !c.AnyKeys && !mayJoin(first, p) {
			return otherColumns(p.Path, p.columns(), first.Path, first.columns())
		}
		columns = append(columns, without(p.columns(), columns)...)
	}
	if c.joined != nil && !c.AnyKeys && !c.mayHoldOut(s, parts, columns) {
		return otherColumns(first.Path, columns, c.joined[0].Path, c.names)
	}
	c.names, c.joined = append(c.names, without(columns, c.names)...), append(c.joined, parts...)
	return nil
}

// separate reports whether the rule numerics.SeparateCatalogs applies.
func (c *Columns) separate() bool { return numerics.SeparateCatalogs.In(c.Numerics) }

// respell gives the columns of a part the spellings of the known columns.
func (c *Columns) respell(p *Layout, known []string) {
	if c.separate() {
		return
	}
	all, stored := p.columns(), len(p.Stored)
	own := match.Set(all)
	for i, at := range Places(known, all) {
		if at >= 0 && !own[known[i]] {
			all[at] = known[i]
		}
	}
	p.Stored, p.Keys = all[:stored], all[stored:]
}

// mayJoin reports whether two parts can be in one split. JSON and Parquet files may lack some columns, but files that
// share few are different tables.
func mayJoin(a, b *Layout) bool {
	return len(difference(a.columns(), b.columns())) == 0 ||
		a.HasNulls && b.HasNulls && ShareMostColumns(a.Stored, b.Stored)
}

// ShareMostColumns reports whether two headers have more than half of the shorter one in common.
func ShareMostColumns(a, b []string) bool { return 2*(len(a)-len(without(a, b))) > min(len(a), len(b)) }

// mayHoldOut reports whether some parts, which have the given columns, can be a further split. Test parts must not lack
// a column without gaps, since it may be the target, which a competition withholds.
func (c *Columns) mayHoldOut(s split.Split, parts []*Layout, columns []string) bool {
	isAlike := !c.separate() && mayJoin(c.joined[0], parts[0])
	for _, name := range difference(c.names, columns) {
		having, isLacking := parts, slices.Contains(c.names, name)
		if isLacking {
			having = c.joined
		}
		if isAlike && !(isLacking && s == split.Test) {
			continue
		}
		hasGaps := func(p *Layout) bool { return p.HasNulls && p.LacksValue(name) }
		if !parts[0].HasNulls || !slices.ContainsFunc(having, hasGaps) {
			return false
		}
	}
	return true
}

// Header returns the columns of the table, and reports those that some parts lack. It leaves out the row names if they
// are among these. A table of JSON or Parquet also has the optional columns. nameOf shortens the path of a part.
func (c *Columns) Header(optional []string, nameOf func(path string) string, notes *diag.Log) []string {
	header, example := slices.Clip(c.names), ""
	for _, name := range optional {
		if c.joined[0].HasNulls && match.Column(header, name) < 0 {
			header = append(header, name)
			notes.Warn(absentText, name)
		}
	}
	var absent []string
	for _, p := range c.joined {
		lacking := without(c.names, p.columns())
		if slices.Contains(lacking, rowNames) {
			header, lacking = without(header, []string{rowNames}), without(lacking, []string{rowNames})
		}
		if example == "" && len(lacking) > 0 {
			example = nameOf(p.Path)
		}
		absent = append(absent, without(lacking, absent)...)
	}
	if len(absent) > 0 && !c.AnyKeys {
		notes.Note("columns that some files lack, such as %s, have missing values there: %s", example, diag.List(absent))
	}
	return header
}

const absentText = "column %s is absent, so its value is missing in every row"

// rowNames is the name of the column in which pandas and R store the index of a table.
const rowNames = ""

// ErrOtherColumns is wrapped by the error for parts that are different tables.
var ErrOtherColumns = errors.New("all files of a table must have the same columns")

// without returns the names that are not among others.
func without(names, others []string) []string {
	known := match.Set(others)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return known[name] })
}

// difference returns the columns that only one of two headers has, except the row names.
func difference(a, b []string) []string {
	return without(slices.Concat(without(a, b), without(b, a)), []string{rowNames})
}

func otherColumns(path string, columns []string, first string, header []string) error {
	return fmt.Errorf("%s:1: the columns are %s, but %s has the columns %s (%w)",
		path, diag.List(columns), first, diag.List(header), ErrOtherColumns)
}
