package samples

import (
	"cmp"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
)

// textColumn returns the name of the column that a text model reads.
func (r *Reader) textColumn() string {
	if spec, ok := r.Job.Data.(*dataset.TextCSV); ok {
		return cmp.Or(r.Column, spec.Text)
	}
	return cmp.Or(r.Column, "text")
}

// A filler returns a sample with the text or the prompt that a row holds.
type filler func(s Sample, fields [][]byte) Sample

func (p *partReader) filler(b *source.Block) (_ filler, err error) {
	if isLanguage(p.Preprocessing) {
		if b.First {
			p.prompts, err = p.promptFiller(b.Table.Columns())
		}
		return p.prompts, err
	}
	at := match.Column(b.Header, p.textColumn())
	return func(s Sample, fields [][]byte) Sample {
		text := string(p.plain(fields[at]))
		s.Shape, s.Text = p.Preprocessing.Input, func() (string, error) { return text, nil }
		s.Decode = func(x []float32, warn func(column.Warning)) error {
			p.Preprocessing.EncodeText(text, x, warn)
			return nil
		}
		return s
	}, nil
}

// useRows passes the rows of a block to Use.
func (p *partReader) useRows(b *source.Block, fill filler) (err error) {
	var fields [][]byte
	for _, row := range p.rows {
		s := row.sample(b.Path)
		if row.record != noRecord {
			if fields, err = b.Fields(row.record, fields); err != nil {
				return err
			}
			s = fill(s, fields)
		}
		if err := p.Use(s); err != nil {
			return err
		}
	}
	return nil
}
