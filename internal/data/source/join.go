package source

import (
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/split"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// A Named table holds rows of the file at Path. Name distinguishes that file from the others.
type Named struct {
	*reader.Table
	Path, Name string
}

// Join returns the rows of some tables with the same columns, in order. All are training rows. Invalid rows are
// skipped. The tables must lie in the heap.
func Join(tables []Named) *Records {
	r := &Records{
		Header: tables[0].Columns(), Failures: &diag.Failures{Skip: true}, Usage: &schema.Usage{},
		several: true, batchReaders: joinedReaders,
	}
	for _, t := range tables {
		f := &tableFile{keptFile: keptFile{Table: t.Table}, path: t.Path, name: t.Name}
		_, broken := t.Broken()
		r.parts = append(r.parts, part{rowReader: f, firstID: uint64(r.Failures.Total), firstRow: len(r.Train)})
		r.Train = append(r.Train, split.Permutation(0, len(r.Train), t.Len())...)
		r.Failures.Total += t.Len() + broken
	}
	r.Usage.List(r.Header...)
	return r
}
