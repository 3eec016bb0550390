package dataset

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"path/filepath"
	"sync"

	"github.com/dlnode/dlnode/internal/data/arrays"
	"github.com/dlnode/dlnode/internal/data/pack"
)

// arraySamples is the dataset of [Arrays]: the training samples, followed by the validation samples. It joins a row of
// each array to the record that a pack would store, so a node with the files and a node with a copy decode the same
// bytes.
type arraySamples struct {
	meta        packMeta
	columns     []arrayColumn // the targets and then the inputs, as in a record
	weights     []float32     // nil if there are none
	samples     int
	training    int // samples before the validation set
	width       int // length of x
	recordBytes int
	mappedBytes int64 // of all files

	pack      *pack.Virtual // nil during the first pass
	checksums []uint32      // of the records in that pass, since the user may overwrite the files later
	digest    [sha256.Size]byte

	buffers sync.Pool // *arrayBuffers
}

// An arrayColumn is an input or a target.
type arrayColumn struct {
	name       string
	scale      float64
	classes    int
	nonfinite  bool           // its values may be NaN or infinite
	files      []*arrays.File // of the training set, and of the validation set if there is one
	keepsBytes bool           // records have its bytes, and not float32 values
}

type arrayBuffers struct {
	rows   []byte // as in a file
	values []float32
	record []byte
}

func (d *arraySamples) Len() int                       { return d.samples }
func (d *arraySamples) Info() Info                     { return d.meta.Info }
func (d *arraySamples) ID(i int) uint64                { return uint64(i) }
func (d *arraySamples) Weights() bool                  { return d.weights != nil }
func (d *arraySamples) Weight(i int) float32           { return d.weights[i] }
func (d *arraySamples) Fingerprint() [sha256.Size]byte { return d.digest }

func (d *arraySamples) Read(i int, x, y []float32) (uint64, error) {
	checkRead(d.meta.Info, d.width, d.samples, i, x, y)
	b := d.buffers.Get().(*arrayBuffers)
	defer d.buffers.Put(b)
	if err := d.join(i, [][]byte{b.record}, b); err != nil {
		return 0, err
	}
	getFloats(y, b.record)
	d.meta.getInputs(x, b.record[4*len(y):])
	return d.ID(i), nil
}

// readTarget reads only the first target of sample i.
func (d *arraySamples) readTarget(i int, y []float32) error {
	b := d.buffers.Get().(*arrayBuffers)
	defer d.buffers.Put(b)
	split, row := d.locate(i)
	err := d.columns[0].put([][]byte{b.record}, 0, split, row, b)
	getFloats(y, b.record)
	return err
}

// Prefetch implements prefetcher.
func (d *arraySamples) Prefetch(i int) {
	split, row := d.locate(i)
	for k := range d.columns {
		d.columns[k].files[split].Prefetch(row)
	}
}

// locate returns the index of a sample's files, and its row in them.
func (d *arraySamples) locate(i int) (split, row int) {
	if i < d.training {
		return 0, i
	}
	return 1, i - d.training
}

// payloads implements [pack.Records.Payloads].
func (d *arraySamples) payloads(first int, records [][]byte) error {
	b := d.buffers.Get().(*arrayBuffers)
	defer d.buffers.Put(b)
	if n := d.training - first; n > 0 && n < len(records) {
		if err := d.join(first, records[:n], b); err != nil {
			return err
		}
		first, records = d.training, records[n:]
	}
	return d.join(first, records, b)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// join fills the records of consecutive samples of one split.
func (d *arraySamples) join(first int, records [][]byte, b *arrayBuffers) error {
	split, row := d.locate(first)
	at := 0
	for k := range d.columns {
		c := &d.columns[k]
		if err := c.put(records, at, split, row, b); err != nil {
			return err
		}
		at += c.storedBytes()
	}
	for i, record := range records {
		switch sum := crc32.Checksum(record, castagnoli); {
		case d.pack == nil:
			d.checksums[first+i] = sum
		case d.checksums[first+i] != sum:
			dir := filepath.Dir(d.columns[0].files[split].Name)
			return fmt.Errorf("%s: row %d has changed since the arrays were opened", dir, row+i)
		}
	}
	return nil
}

func (d *arraySamples) close() (err error) {
	for _, c := range d.columns {
		for _, f := range c.files {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

func (c *arrayColumn) shape() []int { return rowShape(&c.files[0].Header) }

// storedBytes returns the size of the column in a record.
func (c *arrayColumn) storedBytes() int {
	if c.keepsBytes {
		return c.files[0].Width()
	}
	return 4 * c.files[0].Width()
}

// put writes consecutive rows to the records, at an offset in each.
func (c *arrayColumn) put(records [][]byte, at, split, firstRow int, b *arrayBuffers) error {
	f := c.files[split]
	rows, err := f.Rows(firstRow, len(records), &b.rows)
	if err != nil {
		return err
	}
	values, size := b.values[:f.Width()], f.RowBytes()
	for i, record := range records {
		row := rows[i*size:][:size]
		if c.keepsBytes {
			copy(record[at:], row)
			continue
		}
		if err := c.convert(values, f, row); err != nil {
			return fmt.Errorf("%s: row %d: %w", f.Name, firstRow+i, err)
		}
		appendFloats(record[:at], values...)
	}
	return nil
}

// convert decodes and checks a row of one of the column's files.
func (c *arrayColumn) convert(values []float32, f *arrays.File, row []byte) error {
	if err := f.Convert(values, row, c.scale); err != nil || c.classes == 0 {
		return err
	}
	for _, id := range values {
		if !isClass(id, c.classes) {
			return fmt.Errorf("class id is %v, want an integer from 0 to %d", id, c.classes-1)
		}
	}
	return nil
}
