package samples

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/parquetout"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/table"
)

// A Plan holds what the names and the footers of all files tell before their rows are read.
type Plan struct {
	rows      int  // of the files with footers
	uncounted bool // there are other files

	kept      []keptType
	needsText bool                // a kept column of a Parquet file may have to be converted to strings
	columns   []parquetout.Column // the result of Reader.KeptColumns; nil until the types are final
}

// keptType is the type of a kept column in the files so far.
type keptType struct {
	common   *parquetout.Type // nil if it has only nulls
	empty    *parquetout.Type // that in a file without rows, if any
	declared bool             // a Parquet file or a log gives it another type than strings
	conflict string           // the file whose type has made it a column of strings, if any
}

// Rows returns the number of rows in all files, or 0 if it is unknown.
func (p *Plan) Rows() int {
	if p.uncounted {
		return 0
	}
	return p.rows
}

// Plan looks at the paths that will be read. It leaves the errors of files to [Reader.Read], which meets them again.
func (r *Reader) Plan(ctx context.Context, paths []string) (*Plan, error) {
	plan := &Plan{kept: make([]keptType, len(r.Keep))}
	r.catalogs = map[string]*source.Catalog{}
	for _, path := range paths {
		if r.takesTables() && !r.isStdin(path) {
			r.catalogs[path], _ = r.catalog(ctx, path)
		}
		if r.catalogs[path] == nil {
			plan.uncounted, plan.needsText = true, len(paths) > 1
		} else if err := r.addParts(ctx, plan, r.catalogs[path]); err != nil {
			return nil, err
		}
	}
	return plan, nil
}

func (r *Reader) addParts(ctx context.Context, plan *Plan, c *source.Catalog) error {
	const requests = 16
	return parallel.Ahead(ctx, len(c.Parts), requests, func(i int) (*table.Footer, error) {
		footer, _ := c.Footer(ctx, c.Parts[i], r.format(source.CSV)) // see Plan
		return footer, nil
	}, func(i int, footer *table.Footer) error {
		if part := c.Parts[i]; footer != nil {
			plan.addFooter(part, footer, r.Keep)
		} else if part.Size != 0 {
			plan.addStream(part, r.Keep)
		}
		return nil
	})
}

func (p *Plan) addFooter(part *source.File, footer *table.Footer, keep []string) {
	rows := 0
	for _, n := range footer.Rows() {
		rows += n
	}
	p.rows += rows
	for k, name := range keep {
		if c := part.Kept(footer, name); rows > 0 {
			p.add(k, part.Path, footer, c)
		} else if p.kept[k].empty == nil {
			p.kept[k].empty = typeIn(footer, c)
		}
	}
}

// addStream adds a part that has no footer, or whose footer is only found by reading all of it.
func (p *Plan) addStream(part *source.File, keep []string) {
	p.uncounted, p.needsText = true, true
	isParquet := part.Parquet || strings.HasSuffix(compressed.TrimExtension(part.Path), ".parquet")
	for k, name := range keep {
		if c := part.Kept(nil, name); c.Index < 0 || !isParquet && part.Size != source.NotRegular {
			p.add(k, part.Path, nil, c)
		}
	}
}

// addBlock adds the first block, whose file may have been unknown.
func (p *Plan) addBlock(b *source.Block) {
	for k, c := range b.Kept {
		p.add(k, b.Path, b.Footer, c)
	}
}

// add makes the type of kept column k hold the values of a file.
func (p *Plan) add(k int, path string, footer *table.Footer, c source.KeptColumn) {
	kept, t := &p.kept[k], typeIn(footer, c)
	kept.declared = kept.declared || (c.Index >= 0 || c.Declared != "") && t != nil && !t.IsString()
	var fits bool
	if kept.common, fits = parquetout.Common(kept.common, t); !fits {
		kept.common, kept.conflict, p.needsText = parquetout.String, cmp.Or(kept.conflict, path), true
	}
}

// typeIn returns the type of a kept column in a part. footer is nil unless that is Parquet.
func typeIn(footer *table.Footer, c source.KeptColumn) *parquetout.Type {
	switch {
	case c.Index < 0:
		return typeOfPartition(c)
	case footer == nil:
		return parquetout.String
	}
	return footer.StoredType(c.Index)
}

// typeOfPartition returns the declared type of a partition, or else the one that its value suggests.
func typeOfPartition(c source.KeptColumn) *parquetout.Type {
	switch t := parquetout.Declared(c.Declared); {
	case t == nil:
		return parquetout.TypeOfText(c.Constant)
	case c.Constant == "" || t.Parses(c.Constant):
		return t
	}
	return parquetout.String // the log contradicts itself, and this loses nothing
}

// Pack makes the kept fields packed values of the types of [Reader.KeptColumns], instead of texts.
func (r *Reader) Pack(plan *Plan) { r.packing = plan }

// KeptColumns returns the kept columns after [Reader.Pack]. The first call, or the first block, makes them final.
func (r *Reader) KeptColumns() []parquetout.Column {
	p := r.packing
	for k := len(p.columns); k < len(p.kept); k++ {
		kept := p.kept[k]
		t := cmp.Or(kept.common, kept.empty, parquetout.String)
		p.columns = append(p.columns, parquetout.Column{Name: r.Keep[k], Type: t})
		if kept.declared && kept.conflict != "" {
			const text = "column %s has another type than in other files, so all its values are kept as strings"
			r.Note(kept.conflict, fmt.Sprintf(text, r.Keep[k]))
		}
	}
	return p.columns
}
