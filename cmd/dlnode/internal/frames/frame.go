package frames

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/parquetout"
)

// A frame is a table in memory.
type frame struct {
	Rows    int
	Columns []series
}

// A series is a column of a frame.
type series struct {
	Name  string
	Type  string   // a key of parquetTypes
	Texts []string // the distinct values of a column of texts

	classes []string // the names of the values 0, 1, 2 and so on of a target; may be nil

	// data has a word for each row: a float64, an int64, or an index into Texts. A missing value is NaN, the lowest
	// int64, or the empty text.
	data []byte
}

const wordBytes = 8

var parquetTypes = map[string]*parquetout.Type{
	"float": parquetout.Float64, "int": parquetout.Int64, "text": parquetout.Category,
}

// oneLine replaces line breaks as the reader of Parquet does, so that a text is the same in training and in inference.
func oneLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r == '\r' || r == '\n' }), " ")
}

// attach gives each column its part of a message, and validates it.
func (f frame) attach(parts [][]byte) error {
	for k := range f.Columns {
		c := &f.Columns[k]
		if k >= len(parts) || len(parts[k])/wordBytes != f.Rows || parquetTypes[c.Type] == nil {
			return fmt.Errorf("column %s does not have %d values of a known type", c.Name, f.Rows)
		}
		c.data = parts[k]
		for i, text := range c.Texts {
			c.Texts[i] = oneLine(text)
		}
		for row := 0; c.Type == "text" && row < f.Rows; row++ {
			if c.word(row) >= uint64(len(c.Texts)) {
				return fmt.Errorf("column %s has no text for row %d", c.Name, row)
			}
		}
	}
	return nil
}

func (c *series) word(row int) uint64 { return binary.LittleEndian.Uint64(c.data[wordBytes*row:]) }

// value returns a float64, an int64, a string, or nil for a missing value.
func (c *series) value(row int) any {
	switch word := c.word(row); {
	case c.Type == "float" && !math.IsNaN(math.Float64frombits(word)):
		return math.Float64frombits(word)
	case c.Type == "int" && int64(word) != math.MinInt64:
		return int64(word)
	case c.Type == "text" && c.Texts[word] != "":
		return c.Texts[word]
	}
	return nil
}

// batchRows is the number of rows that are converted at once.
const batchRows = 1024

// writeParquet writes some rows in the given order.
func (f frame) writeParquet(ctx context.Context, out io.Writer, rows []int) error {
	var columns []parquetout.Column
	for _, c := range f.Columns {
		columns = append(columns, parquetout.Column{Name: c.Name, Type: parquetTypes[c.Type]})
	}
	w := parquetout.NewWriter(out, columns)
	for _, c := range f.Columns {
		if c.classes != nil {
			w.NameClasses(c.Name, c.classes)
		}
	}
	for batch := range slices.Chunk(rows, batchRows) {
		for k := range f.Columns {
			f.Columns[k].addTo(&w.Batch[k], batch)
		}
		if err := w.WriteBatch(ctx, len(batch)); err != nil {
			return err
		}
	}
	return w.Close()
}

func (c *series) addTo(values *parquetout.Values, rows []int) {
	for _, row := range rows {
		switch v := c.value(row).(type) {
		case float64:
			values.AddDouble(v)
		case int64:
			values.AddInt(int(v))
		case string:
			values.AddString(v)
		default:
			values.AddNull()
		}
	}
}
