// Package batches defines the feed: the batches that another program writes while a run trains on them.
//
// The batches are numbered from 0, in the order in which the run consumes them. Each has a hash of itself and of all
// earlier batches, so a state that records one hash has named all its data. The writer groups consecutive batches into
// blocks, which are files that never change. Where a block ends affects neither a hash nor a result.
//
// A batch has a head and some parts. The head has the label, the shapes, and a hash of each part. A part has the values
// of some samples. So a node needs all heads, but only the parts that it computes.
//
// docs/reference/feed.md has the format.
package batches

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/arrays"
)

// A Hash identifies a batch together with all batches before it. The zero value precedes the first batch.
type Hash [sha256.Size]byte

// MarshalText returns the hash in hexadecimal.
func (h Hash) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, h[:]), nil }

// UnmarshalText reverses MarshalText.
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(h)) {
		return fmt.Errorf("the hash of a feed has %d digits, want %d", len(text), hex.EncodedLen(len(h)))
	}
	_, err := hex.Decode(h[:], text)
	return err
}

// Flags say what a batch is for, and what follows it.
type Flags uint32

// The flags.
const (
	Validates Flags = 1 << iota // it has validation samples, and no training samples
	IsLast                      // it ends the training or the validation of an epoch
	Saves                       // a checkpoint follows it, after which the writer may delete it
	HasRate                     // Label.Rate replaces the learning rate of the job

	// These are flags only in a block.
	hasProgram // it has or names Label.Program
	isForStep  // its tensors are those of a traced step, and not the columns of the job
	usesBLAKE3 // for its parts, in place of SHA-256

	allFlags = Validates | IsLast | Saves | HasRate
)

// A Label is all that a state change needs to know of a batch, once its gradient is known.
type Label struct {
	Flags   Flags
	Samples int // 0 only in a validation that is left out
	Rate    float64
	Hash    Hash

	// Program has the step for a batch whose shapes the job's program has none for. It is usually empty.
	Program string `json:",omitempty"`

	// Pooled has the labels of the batches that [Pool] has joined. It is nil for one batch.
	Pooled []Label `json:",omitempty"`
}

// Pool returns the label of some consecutive batches that one state change consumes. It has the samples and the flags
// of all, and the hash of the last.
func Pool(all []Label) *Label {
	if len(all) == 1 {
		return &all[0]
	}
	pooled := &Label{Pooled: all}
	for _, l := range all {
		pooled.Flags, pooled.Samples, pooled.Hash = pooled.Flags|l.Flags, pooled.Samples+l.Samples, l.Hash
	}
	return pooled
}

// Each reverses [Pool].
func (l *Label) Each() []Label {
	if len(l.Pooled) == 0 {
		return []Label{*l}
	}
	return l.Pooled
}

// Has reports whether a flag is set.
func (l *Label) Has(f Flags) bool { return l.Flags&f != 0 }

// Check returns an error unless the fields are valid for batches of at most so many samples.
func (l *Label) Check(mostSamples int) error {
	switch {
	case l.Flags&^allFlags != 0:
		return fmt.Errorf("it has the unknown flags %#x", l.Flags&^allFlags)
	case l.Samples < 0 || l.Samples > mostSamples:
		return fmt.Errorf("it has %d samples, but the job allows %d (see feed.largest_batch)", l.Samples, mostSamples)
	case l.Samples == 0 && !(l.Has(Validates) && l.Has(IsLast)):
		return errors.New("it has no samples")
	case !(l.Rate >= 0) || math.IsInf(l.Rate, 0):
		return fmt.Errorf("its learning rate is %v, want a finite number of at least 0", l.Rate)
	}
	return nil
}

// A Layout describes the samples of a feed.
type Layout struct {
	Inputs      []Input
	Target      int // the number of values in the targets of a sample; with 0, a batch has no such column
	HasWeights  bool
	MostSamples int  // in a batch
	Nonfinite   bool // the inputs may be NaN or infinite
}

// An Input is one of the consecutive parts of a sample.
type Input struct {
	Width   int // its number of values
	Divisor float64
}

// columns returns the inputs, the target and the weight, in the order in which a batch stores them.
func (l *Layout) columns() []Input {
	all := slices.Clone(l.Inputs)
	if l.Target > 0 {
		all = append(all, Input{l.Target, 1})
	}
	if l.HasWeights {
		all = append(all, Input{1, 1})
	}
	return all
}

// A Batch has its head, and may lack any of its parts. It never loses one, and is safe for concurrent use.
type Batch struct {
	Label
	Number   uint64
	Previous Hash

	// Tensors has the shapes in the batch of a traced step. It is nil if the batch has columns.
	Tensors []program.Shape

	layout      *Layout
	shapes      []program.Shape // of the tensors or the columns
	programHash *Hash           // in a block of version 2, the name of Label.Program
	place       Extent          // of all its values

	partSamples int
	usesBLAKE3  bool                       // for the hashes of its parts
	partHashes  []byte                     // nil in version 1, whose only part is in the head
	parts       []atomic.Pointer[[][]byte] // the values in each tensor; nil while the part is missing
}

// Key returns a number that depends on the values of the first part, and not on the place of the batch in its feed.
func (b *Batch) Key() uint64 {
	var key [8]byte
	copy(key[:], b.partHashes)
	return binary.LittleEndian.Uint64(key[:])
}

// Read copies sample i. It returns an error if that is missing. So it does if a value is not finite, unless the layout
// allows that. With Tensors, which a step reads itself, all values are 0.
func (b *Batch) Read(i int, x, y []float32) error {
	if b.parts[i/b.partSamples].Load() == nil {
		return errors.New("it has not arrived")
	}
	if b.Tensors != nil {
		clear(x)
		clear(y)
		return nil
	}
	rest := x
	for k, input := range b.layout.Inputs {
		b.readColumn(k, i, input.Divisor, rest[:input.Width])
		rest = rest[input.Width:]
	}
	if b.layout.Target > 0 {
		b.readColumn(len(b.layout.Inputs), i, 1, y[:b.layout.Target])
	}
	if !b.layout.Nonfinite && kernel.MaxExponent(x) == 0xff || kernel.MaxExponent(y) == 0xff {
		return errors.New("it has a value that is not finite")
	}
	return nil
}

// Weight returns the weight of sample i, or 0 if that is missing. The layout must have weights.
func (b *Batch) Weight(i int) float32 {
	var weight [1]float32
	if b.parts[i/b.partSamples].Load() != nil {
		b.readColumn(len(b.shapes)-1, i, 1, weight[:])
	}
	return weight[0]
}

func (b *Batch) readColumn(k, i int, divisor float64, dst []float32) {
	values := *b.parts[i/b.partSamples].Load()
	readRow(dst, values[k], b.shapes[k].Type, i%b.partSamples, divisor)
}

// readRow converts row i of a matrix in the same way as the dataset "arrays" does.
func readRow(dst []float32, matrix []byte, t program.Type, i int, divisor float64) {
	rowBytes := len(dst) * t.Size()
	row := matrix[i*rowBytes:][:rowBytes]
	if t == program.Uint8 {
		arrays.ScaleBytes(dst, row, divisor)
		return
	}
	copy(bytesOf(dst), row)
	if divisor != 1 {
		for k, value := range dst {
			dst[k] = float32(float64(value) / divisor)
		}
	}
}

// bytesOf returns the memory of some values. All supported processors are little-endian, as a block is.
func bytesOf(values []float32) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(values))), 4*len(values))
}

// labelBytes is the length of the flags, the number of samples and the learning rate.
const labelBytes = 4 + 4 + 8

var (
	errTruncated = errors.New("it is truncated, or its samples have other shapes than those of the job")
	errCorrupt   = errors.New("it does not match its hash")
)

// decodeLabel reads the flags, the number of samples and the rate. It returns those of some flags that are set, and
// leaves them out of the label.
func (l *Label) decodeLabel(data []byte, ofBlock Flags, layout *Layout) (Flags, error) {
	flags := Flags(binary.LittleEndian.Uint32(data))
	l.Flags = flags &^ ofBlock
	l.Samples = int(int32(binary.LittleEndian.Uint32(data[4:])))
	l.Rate = math.Float64frombits(binary.LittleEndian.Uint64(data[8:]))
	return flags & ofBlock, l.Check(layout.MostSamples)
}

// encode reverses decodeLabel.
func (l Label) encode() []byte {
	if l.Program != "" {
		l.Flags |= hasProgram
	}
	data := binary.LittleEndian.AppendUint32(nil, uint32(l.Flags))
	data = binary.LittleEndian.AppendUint32(data, uint32(l.Samples))
	return binary.LittleEndian.AppendUint64(data, math.Float64bits(l.Rate))
}

// decodeColumns reads and verifies a batch of version 1.
func (b *Batch) decodeColumns(c *cursor) error {
	b.Previous, b.Hash = c.hash(), c.hash()
	hashed, columns := c.rest, b.layout.columns()
	label, valueBytes := c.bytes(labelBytes), c.bytes(int64(len(columns)))
	if c.isTruncated {
		return errTruncated
	}
	encoding, err := b.decodeLabel(label, hasProgram, b.layout)
	if err != nil {
		return err
	}
	values := make([][]byte, len(columns))
	for k, column := range columns {
		t, isKnown := columnTypes[valueBytes[k]]
		if !isKnown {
			return fmt.Errorf("its values have %d bytes, want 1 or 4", valueBytes[k])
		}
		b.shapes = append(b.shapes, t.Of(b.Samples, column.Width))
		values[k] = c.bytes(int64(b.Samples) * int64(column.Width) * int64(t.Size()))
	}
	if encoding&hasProgram != 0 {
		b.Program = string(c.bytes(c.number(4)))
	}
	switch {
	case c.isTruncated:
		return errTruncated
	case hashOf(b.Previous, hashed[:len(hashed)-len(c.rest)]) != b.Hash:
		return errCorrupt
	case b.Samples == 0:
		return nil
	}
	b.partSamples, b.parts = b.Samples, make([]atomic.Pointer[[][]byte], 1)
	return Part{b, 0}.keep(values)
}

// columnTypes has the types that a column may have, by the bytes of a value.
var columnTypes = map[byte]program.Type{1: program.Uint8, 4: program.Float32}

func hashOf(previous Hash, batch []byte) Hash {
	h := sha256.New()
	h.Write(previous[:])
	h.Write(batch)
	return Hash(h.Sum(nil))
}

// Encode returns a batch as a block of version 1 stores it, and its hash. columns has the values of each input, of the
// targets, and of the weights if there are any. The Hash of the label is ignored.
func Encode(previous Hash, l Label, columns ...[]float32) ([]byte, Hash) {
	hashed := append(l.encode(), bytes.Repeat([]byte{4}, len(columns))...)
	for _, values := range columns {
		hashed = append(hashed, bytesOf(values)...)
	}
	if l.Program != "" {
		hashed = append(binary.LittleEndian.AppendUint32(hashed, uint32(len(l.Program))), l.Program...)
	}
	hash := hashOf(previous, hashed)
	return append(append(previous[:], hash[:]...), hashed...), hash
}
