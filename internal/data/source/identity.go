package source

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/data/split"
)

// Order says how [Records.Arrange] splits records. The zero value keeps them as the source has split them.
type Order struct {
	Seed    uint64 // of the shuffle
	CutTest bool   // the test set is a fraction of the training files
}

// Identify sets Scheme, Keys and Repeats. inputs appends what the model reads of a record to dst; it is called concurrently. A record that can't be
// read gets some key, and is reported when it is encoded.
func (r *Records) Identify(ctx context.Context, scheme record.Scheme, inputs func(dst []byte, fields [][]byte) []byte) error {
	raw := *r
	raw.Clean = nil // it depends on the job
	rows := split.Permutation(0, 0, r.Len())
	var ids uint64
	for _, row := range rows {
		ids = max(ids, r.ID(row)+1)
	}
	r.Scheme, r.Keys = scheme, make([]record.Key, ids)
	if r.Evaluated != nil {
		rows = InFileOrder(r.Evaluated)
	}
	const rowsPerTask = 512
	err := parallel.Chunks(ctx, rows, rowsPerTask, func(rows []int) (struct{}, error) {
		var fields [][]byte
		var content []byte
		for _, row := range rows {
			var broken error
			if fields, broken = raw.Fields(row, fields); broken == nil {
				content = inputs(content[:0], fields)
				r.Keys[r.ID(row)] = record.OfBytes(content)
			}
		}
		return struct{}{}, ctx.Err()
	}, func(struct{}) error { return nil })
	r.Repeats = record.Number(r.Keys)
	return err
}

// IdentifyBy is Identify for the named columns of a table, in any order. It ignores those that the table lacks.
func (r *Records) IdentifyBy(ctx context.Context, columns []string) error {
	var places []int
	for _, name := range columns {
		if at := match.Column(r.Header, name); at >= 0 && !slices.Contains(places, at) {
			places = append(places, at)
		}
	}
	slices.SortFunc(places, func(a, b int) int {
		return cmp.Or(cmp.Compare(column.Fold(r.Header[a]), column.Fold(r.Header[b])), a-b)
	})
	if slices.Equal(places, r.inputs) && r.Keys != nil {
		return nil
	}
	r.inputs = places
	var names []string
	for _, at := range places {
		names = append(names, column.Fold(r.Header[at]))
	}
	scheme := record.Scheme("table: " + strings.Join(names, ", "))
	if len(places) == 1 { // it may be named differently in another file, or come from a folder
		scheme = record.Text
	}
	return r.Identify(ctx, scheme, func(dst []byte, fields [][]byte) []byte {
		for _, at := range places {
			dst = record.AppendField(dst, fields[at])
		}
		return dst
	})
}

// Arrange shuffles the rows of the training files by their keys, and cuts off the test set again. The splits keep their sizes.
func (r *Records) Arrange() {
	if r.Order.Seed == 0 {
		return
	}
	rows := slices.Clone(r.Rows("train"))
	cut := len(rows)
	if r.Order.CutTest {
		rows = append(rows, r.Test...)
		r.Test = rows[cut:]
	}
	rows = append(rows[:0], InFileOrder(rows)...) // in which their keys are read faster
	record.Shuffle(r.Order.Seed, rows, func(row int) record.Key { return r.Keys[r.ID(row)] })
	r.Train = slices.Concat(rows[:cut], r.Train[cut:])
}

// Files returns the short names of the files of a table, or nil for a folder.
func (r *Records) Files() (names []string) {
	for _, p := range r.parts {
		if f, ok := p.rowReader.(*tableFile); ok {
			names = append(names, f.name)
		}
	}
	return names
}

// Has reports whether the data has the split "train", "validation" or "test", so that no other rows stand in for it in [Records.Rows].
func (r *Records) Has(part string) bool {
	wanted, _ := split.Of(part)
	if wanted == split.Test && len(r.Test) > 0 || wanted == split.Validation && r.ValidationID > 0 {
		return true
	}
	return len(r.Train) > 0 && wanted == cmp.Or(split.OfPath(filepath.ToSlash(r.Origin(r.Train[0]))), split.Train)
}
