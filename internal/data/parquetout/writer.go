package parquetout

import (
	"context"
	"encoding/json"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/dlnode/dlnode/internal/data/parallel"
)

// The limits of a row group, which is held in memory until it is complete.
const groupRows, groupBytes = 1 << 17, 32 << 20

// A Column is a top-level column of a file.
type Column struct {
	Name string
	Type *Type
}

// A Writer writes a file, a batch of rows at a time.
type Writer struct {
	Batch []Values // the next rows of each column

	columns     []Column
	file        fileWriter
	rows, bytes int // of the current row group
}

// Values holds some rows of a column. Each method adds one, which must fit the column's type.
type Values struct {
	leaves   [][]parquet.Value
	writers  []leafWriter // one for each leaf
	bytes    int          // of the strings
	last     string       // of the last row, if that is one leaf value from AddString or AddPacked
	hasNulls bool         // in the rows that have been written
}

// fileWriter and leafWriter hide the library's writers from the compiler of other packages: see rootOf.
type fileWriter interface {
	SetKeyValueMetadata(key, value string)
	Flush() error
	Close() error
}

type leafWriter interface {
	WriteRowValues([]parquet.Value) (int, error)
}

// NewWriter returns a writer of columns, whose names must be distinct.
func NewWriter(out io.Writer, columns []Column) *Writer {
	root := &node{Node: parquet.Group{}, typ: parquet.Group{}.Type()}
	for _, c := range columns {
		field := *rootOf(c.Type)
		field.name = c.Name
		root.fields = append(root.fields, &field)
	}
	schema := parquet.NewSchema("schema", root)
	file := parquet.NewGenericWriter[any](out, schema, parquet.DataPageVersion(1), parquet.DataPageStatistics(false))
	w := &Writer{file: file, columns: columns}
	var writers []leafWriter
	for _, writer := range file.ColumnWriters() {
		writers = append(writers, writer)
	}
	for _, field := range root.fields {
		n := countLeaves(field)
		w.Batch = append(w.Batch, Values{leaves: make([][]parquet.Value, n), writers: writers[:n]})
		writers = writers[n:]
	}
	return w
}

func countLeaves(of parquet.Node) (n int) {
	if of.Leaf() {
		return 1
	}
	for _, field := range of.Fields() {
		n += countLeaves(field)
	}
	return n
}

// WriteBatch writes and empties w.Batch, which has so many rows in each column.
func (w *Writer) WriteBatch(ctx context.Context, rows int) error {
	write := func(i int) (int, error) { return w.Batch[i].write() }
	err := parallel.Ordered(ctx, len(w.Batch), write, func(_, bytes int) error {
		w.bytes += bytes
		return nil
	})
	if w.rows += rows; err != nil || w.rows < groupRows && w.bytes < groupBytes {
		return err
	}
	w.rows, w.bytes = 0, 0
	return w.file.Flush()
}

// NameClasses declares the names of the IDs 0, 1, 2 and so on in one column of the file, as Hugging Face's datasets
// does.
func (w *Writer) NameClasses(column string, names []string) {
	features := map[string]any{column: map[string]any{"_type": "ClassLabel", "names": names}}
	text, _ := json.Marshal(map[string]any{"info": map[string]any{"features": features}}) // strings cannot fail
	w.file.SetKeyValueMetadata("huggingface", string(text))
}

// Close completes the file.
func (w *Writer) Close() error {
	var pairs []FlatTable
	if metadata, ok := w.pandasSchema(); ok {
		w.file.SetKeyValueMetadata("pandas", metadata)
		pairs = append(pairs, FlatTable{"pandas", metadata}) // pyarrow prefers the metadata within Arrow's schema
	}
	if metadata, ok := arrowSchema(w.columns, pairs); ok {
		w.file.SetKeyValueMetadata("ARROW:schema", metadata)
	}
	return w.file.Close()
}

// write moves the rows to the row group, and estimates their size.
func (v *Values) write() (bytes int, err error) {
	bytes, v.bytes, v.last = v.bytes, 0, ""
	for i, values := range v.leaves {
		if _, err := v.writers[i].WriteRowValues(values); err != nil {
			return 0, err
		}
		v.hasNulls = v.hasNulls || slices.ContainsFunc(values, parquet.Value.IsNull)
		bytes += 4 * len(values)
		v.leaves[i] = values[:0]
	}
	return bytes, nil
}

func (v *Values) add(value parquet.Value) { v.leaves[0] = append(v.leaves[0], value.Level(0, 1, 0)) }

// AddInt adds an integer.
func (v *Values) AddInt(n int) { v.add(parquet.Int64Value(int64(n))) }

// AddFloat adds a floating-point number.
func (v *Values) AddFloat(x float32) { v.add(parquet.FloatValue(x)) }

// AddString adds a string.
func (v *Values) AddString(s string) {
	if !v.repeats(s) {
		v.add(parquet.ByteArrayValue(bytesOf(s)))
		v.last = s
	}
}

// AddDouble adds a number to a column of the type Float64.
func (v *Values) AddDouble(x float64) { v.add(parquet.DoubleValue(x)) }

// AddNull adds a null.
func (v *Values) AddNull() {
	v.last = ""
	for i := range v.leaves {
		v.leaves[i] = append(v.leaves[i], parquet.Value{})
	}
}

// AddPacked adds a packed value.
func (v *Values) AddPacked(packed string) {
	if v.repeats(packed) {
		return
	}
	n := 0
	for b := bytesOf(packed); len(b) > 0; n++ {
		b = unpack(v.leaves, b)
	}
	switch n {
	case 0:
		v.AddNull()
	case 1:
		v.last = packed
	}
}

// repeats counts the bytes of a row, and adds it if it equals the last one. Copying a value is faster than making it.
func (v *Values) repeats(row string) bool {
	v.bytes += len(row)
	if row == "" || row != v.last {
		v.last = ""
		return false
	}
	values := v.leaves[0]
	v.leaves[0] = append(values, values[len(values)-1])
	return true
}
