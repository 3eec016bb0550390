package source

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/buffer"
	"github.com/dlnode/dlnode/internal/data/compressed"
	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
	"github.com/dlnode/dlnode/internal/data/split"
	reader "github.com/dlnode/dlnode/internal/data/table"
)

// A Conversion lets a [Table] read files whose records are not rows, such as sentences with a word on each line.
type Conversion struct {
	Extensions []string          // of its files in a directory without tables; .txt files count if they are named after a split
	SplitNames *strings.Replacer // from the names that such files have for splits to the usual ones
	// Convert returns JSON Lines, with each record in the line where the file has it. It records the roles of the
	// file's columns in usage.
	Convert func(ctx context.Context, content []byte, usage *schema.Usage, notes *diag.Log) ([]byte, error)
	// Select calls [Records.Omit] for the converted rows of a split that are not records. rows is in file order.
	Select func(ctx context.Context, r *Records, rows []int) error
}

// lists reports whether a file in a directory is one to convert. ext is its extension without compression. c may be
// nil, also for splitOf and FindFiles.
func (c *Conversion) lists(name, ext string) bool {
	return c != nil && (slices.Contains(c.Extensions, ext) || ext == ".txt" && c.splitOf(path.Base(name)) != split.None)
}

func (c *Conversion) splitOf(name string) split.Split {
	if c != nil {
		name = c.SplitNames.Replace(name)
	}
	return split.OfPath(name)
}

// openConverted reads one of the files into memory, and converts it.
func (s *Table) openConverted(ctx context.Context, file string, r *Records) (*reader.Table, error) {
	f, err := OpenFile(file)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	var content []byte
	var notes diag.Log
	in, err := compressed.NewReader(bufio.NewReader(f))
	if err == nil {
		content, err = buffer.AppendAll(nil, in)
	}
	if err == nil {
		content, err = s.Conversion.Convert(ctx, content, r.Usage, &notes)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	for _, n := range notes {
		n.Text = filepath.Base(file) + ": " + n.Text
		r.Notes = append(r.Notes, n)
	}
	return reader.Read(ctx, bytes.NewReader(content), file, s.TempDir, reader.Options{JSONFields: true, Numerics: s.Format.Numerics})
}
