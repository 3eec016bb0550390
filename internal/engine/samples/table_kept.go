package samples

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/parallel"
	"github.com/dlnode/dlnode/internal/data/parquetout"
	"github.com/dlnode/dlnode/internal/data/source"
)

// This file reads the fields of Reader.Keep, as texts or as packed values.

// keep sets the kept fields of the rows of a block. Those of a column share one allocation.
func (p *partReader) keep(ctx context.Context, b *source.Block) error {
	n := len(p.Keep)
	if n == 0 {
		return nil
	}
	if b.First || b.Group != p.group {
		if err := p.openCopies(b); err != nil {
			return err
		}
	}
	fields := make([]string, n*len(p.rows))
	for i := range p.rows {
		if row := &p.rows[i]; row.record != noRecord || b.Footer != nil && p.packing != nil {
			row.Kept = fields[i*n:][:n:n]
		}
	}
	p.columns = slices.Grow(p.columns[:0], n)[:n]
	read := func(k int) (string, error) { return p.columns[k].fill(p.rows, p.appenderOf(b, k)) }
	return parallel.Ordered(ctx, n, read, func(k int, text string) error {
		begin := 0
		for i, end := range p.columns[k].ends {
			fields[i*n+k], begin = text[begin:end], end
		}
		return nil
	})
}

// A keptColumn holds the fields of a column in a block.
type keptColumn struct {
	text []byte
	ends []int // of each row's field
}

// An appender appends the field of the next row.
type appender func(text []byte, row *Row) ([]byte, error)

// fill reads the fields of some rows, and returns a copy of c.text.
func (c *keptColumn) fill(rows []Row, next appender) (_ string, err error) {
	c.text, c.ends = c.text[:0], slices.Grow(c.ends[:0], len(rows))
	for i := range rows {
		if c.text, err = next(c.text, &rows[i]); err != nil {
			return "", fmt.Errorf("line %d: %w", rows[i].Line, err)
		}
		c.ends = append(c.ends, len(c.text))
	}
	if err := buffer.Check(int64(len(c.text))); err != nil {
		return "", err
	}
	return string(c.text), nil
}

// typeOf returns the type in which kept column k is delivered.
func (p *partReader) typeOf(k int) *parquetout.Type {
	if p.packing == nil {
		return parquetout.String
	}
	return p.KeptColumns()[k].Type
}

// openCopies begins a row group, or a part that has none.
func (p *partReader) openCopies(b *source.Block) error {
	if err := p.closeCopies(); err != nil {
		return err
	}
	if p.packing != nil && p.packing.columns == nil {
		p.packing.addBlock(b)
	}
	p.copies, p.group = make([]parquetout.Source, len(p.Keep)), b.Group
	for k, c := range b.Kept {
		stored, as := typeIn(b.Footer, c), p.typeOf(k)
		switch holds := as.Holds(stored); {
		case b.Footer != nil && c.Index >= 0 && stored != nil && holds:
			p.copies[k] = b.Footer.Copy(b.Group, c.GroupColumn, as)
		case !holds && !as.IsString():
			const text = "FileOptions.Keep: column %s has another type than in the other files " +
				"(unpack the files, or predict them separately)"
			return fmt.Errorf(text, c.Name)
		case c.At >= 0 && b.Type(c.At).Unsupported != "":
			const text = "FileOptions.Keep: column %s has the type %s, which only Parquet output can hold"
			return fmt.Errorf(text, c.Name, b.Type(c.At).Unsupported)
		}
	}
	return nil
}

func (p *partReader) closeCopies() (err error) {
	for _, c := range p.copies {
		if c != nil {
			err = errors.Join(err, c.Close())
		}
	}
	p.copies = nil
	return err
}

// appenderOf returns the appender of kept column k in a block.
func (p *partReader) appenderOf(b *source.Block, k int) appender {
	values := p.copies[k]
	switch {
	case values == nil:
		return p.textAppender(p.textsOf(b, b.Kept[k]), p.typeOf(k))
	case p.packing != nil:
		return func(text []byte, _ *Row) ([]byte, error) { return values.AppendRow(text) }
	}
	return func(text []byte, _ *Row) ([]byte, error) {
		longer, err := values.AppendRow(text)
		if err != nil {
			return nil, err
		}
		return append(longer[:len(text)], parquetout.StringOf(longer[len(text):])...), nil
	}
}

// textAppender returns an appender of the texts that textOf returns.
func (p *partReader) textAppender(textOf func(*Row) ([]byte, error), as *parquetout.Type) appender {
	pack := as.TextPacker()
	return func(text []byte, row *Row) ([]byte, error) {
		field, err := textOf(row)
		if err == nil {
			text, err = buffer.Grow(text, len(field))
		}
		if err != nil || field == nil || p.packing == nil {
			return append(text, field...), err
		}
		return pack(text, field)
	}
}

// textsOf returns a function that returns the text of a column in a row, or nil for null.
func (p *partReader) textsOf(b *source.Block, c source.KeptColumn) func(*Row) ([]byte, error) {
	constant := append([]byte(nil), c.Constant...)
	isBinary := typeIn(b.Footer, c).IsBinary()
	var fields [][]byte
	return func(row *Row) (_ []byte, err error) {
		if c.At < 0 || row.record == noRecord {
			return constant, nil
		}
		var field []byte
		if field, fields, err = b.Table.Verbatim(row.record, c.At, fields); field == nil {
			return nil, err
		}
		if isBinary {
			return binaryKey(p.plain(field)), err
		}
		return p.plain(field), err
	}
}

// binaryKey gives the data URLs of short binary values one media type, since the detected type is an accident of a
// key's bytes. It leaves files such as images as they are, and text, which older writers store as binary.
func binaryKey(field []byte) []byte {
	const longestKey = 64 // bytes, as of SHA-512
	_, encoded, found := bytes.Cut(field, []byte(";base64,"))
	if !found || !bytes.HasPrefix(field, []byte("data:")) || len(encoded) > base64.StdEncoding.EncodedLen(longestKey) {
		return field
	}
	if _, err := base64.StdEncoding.AppendDecode(nil, encoded); err != nil { // a text that only resembles a data URL
		return field
	}
	return append([]byte("data:application/octet-stream;base64,"), encoded...)
}
