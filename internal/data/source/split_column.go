package source

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/split"
)

// SplitColumns are the usual names of a column that says which split each row belongs to.
var SplitColumns = []string{"split", "set", "subset", "partition", "data_split", "dataset", "usage"}

// obeySplitColumn moves rows of the training files to the split that one of the named columns gives them, and hides that column. It returns
// the validation rows: those of the column, and then held, those of the validation files.
func (g *openTable) obeySplitColumn(ctx context.Context, names []string, held []int) ([]int, error) {
	for at, name := range g.Header {
		if !slices.ContainsFunc(names, func(usual string) bool { return match.SameColumn(usual, name) }) {
			continue
		}
		rows, err := g.rowsBySplit(ctx, at)
		if err != nil {
			return nil, err
		}
		train, validation, test, others := rows[split.Train], rows[split.Validation], rows[split.Test], rows[split.None]
		namesSplits := len(train) > 0 && len(validation)+len(test) > 0 && 2*len(others) <= len(g.Train)
		if !namesSplits {
			if len(validation)+len(test) > 0 && max(len(validation), len(test)) < len(g.Train) {
				g.Notes.Warn("column %s has rows named validation or test, but is not used to split the data, because no row is named train "+
					"or most have other values", name)
			}
			continue
		}
		for _, row := range InFileOrder(others) {
			g.Failures.Add(g.Errorf(row, "column %s names no split (want train, validation or test)", name))
		}
		g.Notes.Note("split by column %s: %d training, %d validation and %d test rows", name, len(train), len(validation), len(test))
		g.Train, held, g.Test = train, append(validation, held...), append(test, g.Test...)
		g.renumber(g.Train, held, g.Test, others)
		if held != nil {
			g.ValidationID = uint64(len(g.Train))
		}
		g.hide(at)
		break
	}
	return held, nil
}

// rowsBySplit groups the training rows by the split that a column names. A missing value means the training set.
func (g *openTable) rowsBySplit(ctx context.Context, at int) (map[split.Split][]int, error) {
	of, known := make([]split.Split, g.Len()), map[string]split.Split{}
	err := g.EachOf(ctx, InFileOrder(g.Train), []int{at}, func(row int, fields [][]byte) error {
		value := bytes.Trim(column.Trim(fields[at]), `"`) // it may be JSON
		s, seen := known[string(value)]
		if !seen {
			s = splitNamed(value)
			known[string(value)] = s
		}
		of[row] = s
		return nil
	})
	rows := map[split.Split][]int{}
	for _, row := range g.Train {
		rows[of[row]] = append(rows[of[row]], row)
	}
	return rows, err
}

func splitNamed(value []byte) split.Split {
	if len(value) == 0 || column.IsMissing(value) {
		return split.Train
	}
	switch s, rest := split.Of(string(value)); strings.ReplaceAll(rest, " ", "") {
	case "":
		return s
	case "holdout", "heldout":
		return split.Test
	}
	return split.None
}

// renumber gives the rows the IDs that they would have if each split were a file.
func (r *Records) renumber(splits ...[]int) {
	r.ids = make([]uint64, r.Len())
	var next uint64
	for _, rows := range splits {
		for _, row := range InFileOrder(rows) {
			r.ids[row] = next
			next++
		}
	}
}

// hide removes the split column from the header and from the fields of all rows.
func (g *openTable) hide(at int) {
	g.SplitColumn = g.Header[at]
	g.Header = slices.Concat(g.Header[:at], g.Header[at+1:])
	for i, f := range g.files {
		p := &g.parts[i]
		if p.order == nil {
			p.order = split.Permutation(0, 0, len(f.Columns()))
		}
		if at < len(p.order) {
			p.order = slices.Delete(p.order, at, at+1)
		}
	}
}
