package dataset

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// Memory is a data set of float32 values held in memory.
type Memory struct {
	info  Info
	width int       // length of one sample's x
	n     int       // samples
	ids   []uint64  // [n]; nil: their numbers
	x     []float32 // [n, width]
	y     []float32 // [n, info.Target]
	w     []float32 // [n], weights in the loss; nil: 1 each
	print func() [sha256.Size]byte
}

// NewMemory returns a data set of n = len(y)/info.Target samples with x
// [n, product of info.Input] and y [n, info.Target]. ids [n] must be distinct; nil numbers
// the samples from 0. The slices are not copied: don't change them afterwards. Wrong
// lengths, values that are not finite and class ids outside [0, info.Classes) are errors.
func NewMemory(info Info, ids []uint64, x, y []float32) (*Memory, error) {
	m := &Memory{info: info, width: info.InputLen(), n: len(ids), ids: ids, x: x, y: y}
	if ids == nil && info.Target > 0 {
		m.n = len(y) / info.Target
	}
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("dataset %s: %w", info.Name, err)
	}
	m.print = sync.OnceValue(m.fingerprint)
	return m, nil
}

// Weigh returns the data set with weights: [n] finite numbers of at least 0, by which the
// losses of the samples are multiplied.
func (m *Memory) Weigh(weights []float32) (*Memory, error) {
	if len(weights) != m.Len() {
		return nil, fmt.Errorf("dataset %s: got %d weights for %d samples, want equal numbers", m.info.Name, len(weights), m.Len())
	}
	for i, w := range weights {
		if !(w >= 0 && w <= math.MaxFloat32) {
			return nil, fmt.Errorf("dataset %s: record %d: weight is %v, want a finite number of at least 0", m.info.Name, i, w)
		}
	}
	weighed := *m
	weighed.w = weights
	weighed.print = sync.OnceValue(weighed.fingerprint)
	return &weighed, nil
}

func (m *Memory) check() error {
	if err := m.info.validate(); err != nil {
		return err
	}
	n := m.n
	if n == 0 {
		return errors.New("zero samples")
	}
	if len(m.x) != n*m.width || len(m.y) != n*m.info.Target {
		return fmt.Errorf("%d samples of %d inputs and %d targets need %d and %d values, got %d and %d",
			n, m.width, m.info.Target, n*m.width, n*m.info.Target, len(m.x), len(m.y))
	}
	if err := m.checkIDs(); err != nil {
		return err
	}
	return m.checkValues()
}

func (m *Memory) checkIDs() error {
	record := make(map[uint64]int, len(m.ids))
	for i, id := range m.ids {
		if first, dup := record[id]; dup {
			return fmt.Errorf("record %d: id %d is that of record %d, want distinct ids", i, id, first)
		}
		record[id] = i
	}
	return nil
}

func (m *Memory) checkValues() error {
	for i := range m.n {
		x, y := m.sample(i)
		if j := notFinite(x); j >= 0 {
			return fmt.Errorf("record %d: input %d is %v, want a finite number", i, j, x[j])
		}
		if j := notFinite(y); j >= 0 {
			return fmt.Errorf("record %d: target %d is %v, want a finite number", i, j, y[j])
		}
		if err := m.info.checkClasses(y); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
	}
	return nil
}

// notFinite returns the index of the first NaN or infinity in v, or -1.
func notFinite(v []float32) int {
	if len(v) > 16 && kernel.MaxExponent(v) < 255 {
		return -1
	}
	for i, f := range v {
		if math.Float32bits(f)&endless == endless {
			return i
		}
	}
	return -1
}

// endless has the bits that all infinities and NaNs have.
const endless = 0x7f800000

// isClass reports whether v is an integer in [0, classes).
func isClass(v float32, classes int) bool {
	return v >= 0 && float64(v) < float64(classes) && v == float32(math.Floor(float64(v)))
}

// sample returns windows of x and y.
func (m *Memory) sample(i int) (x, y []float32) {
	return m.x[i*m.width : (i+1)*m.width], m.y[i*m.info.Target : (i+1)*m.info.Target]
}

// Len returns the number of samples.
func (m *Memory) Len() int { return m.n }

// Info describes every sample.
func (m *Memory) Info() Info { return m.info }

// ID returns the id of sample i.
func (m *Memory) ID(i int) uint64 {
	if m.ids == nil && 0 <= i && i < m.n { // any other i panics below
		return uint64(i)
	}
	return m.ids[i]
}

// Weights reports whether the samples have weights.
func (m *Memory) Weights() bool { return m.w != nil }

// Weight returns the weight of sample i. It panics if there are none.
func (m *Memory) Weight(i int) float32 { return m.w[i] }

// Read copies sample i into x and y; it never fails.
func (m *Memory) Read(i int, x, y []float32) (uint64, error) {
	checkRead(m.info, m.width, m.Len(), i, x, y)
	sx, sy := m.sample(i)
	copy(x, sx)
	copy(y, sy)
	return m.ID(i), nil
}

// readLabel is Read for the label alone.
func (m *Memory) readLabel(i int, y []float32) {
	_, from := m.sample(i)
	copy(y, from)
}

// Fingerprint returns a hash of shapes, ids and all values and weights.
func (m *Memory) Fingerprint() [sha256.Size]byte { return m.print() }

func (m *Memory) fingerprint() [sha256.Size]byte {
	encoding := "float32"
	if m.w != nil {
		encoding = "float32, weights"
	}
	f := newFingerprinter(encoding, m.info, m.Len())
	for i := range m.n {
		x, y := m.sample(i)
		f.floats(m.ID(i), x, y)
		if m.w != nil {
			f.weight(m.w[i])
		}
	}
	return f.sum()
}
