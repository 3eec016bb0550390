package dataset

import (
	"context"
	"crypto/sha256"
	"fmt"
)

// Filter returns a view of the samples of d whose index passes a test, or nil if there are none. They keep their IDs.
func Filter(d Dataset, keep func(i int) bool) Dataset {
	s, h := &subset{base: d}, sha256.New()
	fmt.Fprintf(h, "dlnode subset 1\n%x\n", d.Fingerprint())
	for i := range d.Len() {
		if keep(i) {
			s.indices = append(s.indices, i)
		} else {
			fmt.Fprintln(h, i)
		}
	}
	switch len(s.indices) {
	case 0:
		return nil
	case d.Len():
		return d
	}
	s.digest = [sha256.Size]byte(h.Sum(nil))
	return s
}

// subset is the view that Filter returns.
type subset struct {
	base    Dataset
	indices []int // in base
	digest  [sha256.Size]byte
}

func (s *subset) Len() int                       { return len(s.indices) }
func (s *subset) Info() Info                     { return s.base.Info() }
func (s *subset) ID(i int) uint64                { return s.base.ID(s.indices[i]) }
func (s *subset) Weights() bool                  { return Weights(s.base) != nil }
func (s *subset) Weight(i int) float32           { return s.base.(Weighted).Weight(s.indices[i]) }
func (s *subset) Fingerprint() [sha256.Size]byte { return s.digest }

func (s *subset) Read(i int, x, y []float32) (uint64, error) { return s.base.Read(s.indices[i], x, y) }

func (s *subset) readContext(ctx context.Context, i int, x, y []float32) (uint64, error) {
	return ReadContext(ctx, s.base, s.indices[i], x, y)
}

// wholeOf returns the dataset that d is a view of.
func wholeOf(d Dataset) Dataset {
	switch d := d.(type) {
	case *subset:
		return wholeOf(d.base)
	case interface{ viewed() *view }:
		return wholeOf(d.viewed().base)
	}
	return d
}

// indexInWhole returns the index of sample i of d in wholeOf(d).
func indexInWhole(d Dataset, i int) int {
	switch d := d.(type) {
	case *subset:
		return indexInWhole(d.base, d.indices[i])
	case *slice:
		return indexInWhole(d.base, d.lo+i)
	case *relabeled:
		return indexInWhole(d.base, i)
	}
	return i
}

// withWhole returns the view d with another dataset in the place of wholeOf(d).
func withWhole(d, whole Dataset) Dataset {
	switch d := d.(type) {
	case *subset:
		return &subset{withWhole(d.base, whole), d.indices, d.digest}
	case *slice:
		return &slice{view{withWhole(d.base, whole), d.lo, d.hi}}
	case *relabeled:
		other := *d
		other.base = withWhole(d.base, whole)
		return &other
	}
	return whole
}
