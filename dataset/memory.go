package dataset

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"sync"
)

// Memory is an in-memory dataset of float32 values.
type Memory struct {
	info   Info
	width  int       // length of one sample's x
	n      int       // samples
	ids    []uint64  // [n]; nil means the sample indices
	x      []float32 // [n, width]
	y      []float32 // [n, info.Target]
	w      []float32 // [n] loss weights; nil means 1 each
	digest func() [sha256.Size]byte
}

// NewMemory returns a dataset of n = len(y)/info.Target samples. x has the shape [n, info.InputLen()] and y the shape [n,
// info.Target], both row-major. ids holds n distinct sample IDs; nil numbers the samples from 0. The slices are not copied and
// must not be modified afterwards. It returns an error for wrong lengths, non-finite values, and class IDs outside [0,
// info.Classes).
func NewMemory(info Info, ids []uint64, x, y []float32) (*Memory, error) {
	m := &Memory{info: info, width: info.InputLen(), n: len(ids), ids: ids, x: x, y: y}
	if ids == nil && info.Target > 0 {
		m.n = len(y) / info.Target
	}
	if err := m.check(); err != nil {
		return nil, fmt.Errorf("dataset %s: %w", info.Name, err)
	}
	m.digest = sync.OnceValue(m.fingerprint)
	return m, nil
}

// Weigh returns a copy of m with sample weights: one finite non-negative number per sample, by which its loss is multiplied.
func (m *Memory) Weigh(weights []float32) (*Memory, error) {
	if len(weights) != m.Len() {
		return nil, fmt.Errorf("dataset %s: got %d weights for %d samples, expected one per sample", m.info.Name, len(weights), m.Len())
	}
	for i, w := range weights {
		if !(w >= 0 && w <= math.MaxFloat32) {
			return nil, fmt.Errorf("dataset %s: record %d: weight is %v, want a finite number of at least 0", m.info.Name, i, w)
		}
	}
	weighed := *m
	weighed.w = weights
	weighed.digest = sync.OnceValue(weighed.fingerprint)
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
	record := make(map[uint64]int, len(m.ids))
	for i, id := range m.ids {
		if first, dup := record[id]; dup {
			return fmt.Errorf("record %d: id %d is already used by record %d; ids must be distinct", i, id, first)
		}
		record[id] = i
	}
	for i := range m.n {
		x, y := m.sample(i)
		if err := cmp.Or(checkFinite("input", x), m.info.checkTarget(y)); err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
	}
	return nil
}

// sample returns views of sample i in x and y.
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

// readLabel reads only the label of sample i.
func (m *Memory) readLabel(i int, y []float32) {
	_, from := m.sample(i)
	copy(y, from)
}

// Fingerprint returns a hash of the shapes, IDs, values and weights.
func (m *Memory) Fingerprint() [sha256.Size]byte { return m.digest() }

func (m *Memory) fingerprint() [sha256.Size]byte {
	encoding := "float32"
	if m.w != nil {
		encoding = "float32, weights"
	}
	f := newFingerprinter(encoding, m.info, m.Len())
	for i := range m.n {
		x, y := m.sample(i)
		f.record(m.ID(i), nil, nil)
		f.floats(x)
		f.floats(y)
		if m.w != nil {
			f.floats(m.w[i : i+1])
		}
	}
	return f.sum()
}
