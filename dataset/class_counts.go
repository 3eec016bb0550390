package dataset

import (
	"context"
	"fmt"
	"slices"
)

// ClassCounts returns the number of samples in each class, or nil if the dataset has no classes. It reads all samples unless the
// counts are stored. Those of a table that is read in place are estimated from its sample.
func ClassCounts(d Dataset) ([]int, error) {
	if t := inPlaceBelow(d); t != nil {
		return t.estimateClasses(d.Len()), nil
	}
	switch d := d.(type) {
	case *relabeled:
		if d.oneHot {
			return ClassCounts(d.base)
		}
	case *packed:
		if d.counts != nil {
			return d.counts, nil
		}
	case *slice:
		if d.Len() > d.base.Len()/2 {
			return d.countRest()
		}
		return countClasses(d.base, d.lo, d.hi)
	}
	return countClasses(d, 0, d.Len())
}

// countRest counts the classes of a large slice by subtracting the samples outside it.
func (s *slice) countRest() ([]int, error) {
	counts, err := ClassCounts(s.base)
	if err != nil || counts == nil {
		return nil, err
	}
	rest := slices.Clone(counts)
	for _, part := range [][2]int{{0, s.lo}, {s.hi, s.base.Len()}} {
		lacks, err := countClasses(s.base, part[0], part[1])
		if err != nil {
			return nil, err
		}
		for c, n := range lacks {
			rest[c] -= n
		}
	}
	return rest, nil
}

// readTarget fills y from sample i, which has one target. It uses x only if the dataset cannot skip the input.
func readTarget(d Dataset, i int, x, y []float32) (err error) {
	switch own := d.(type) {
	case interface{ readLabel(i int, y []float32) }:
		own.readLabel(i, y)
	case *arraySamples:
		err = own.readTarget(i, y)
	default:
		_, err = d.Read(i, x, y)
	}
	return err
}

// countClasses counts the classes of samples [lo, hi).
func countClasses(d Dataset, lo, hi int) ([]int, error) {
	info := d.Info()
	if info.Classes == 0 || info.Sequence {
		return nil, nil
	}
	counts := make([]int, info.Classes)
	count := func(i int, y []float32) error {
		class, ok := info.ClassOf(y)
		if !ok {
			return fmt.Errorf("sample %d: class id is %v, want an integer from 0 to %d", i, y[0], info.Classes-1)
		}
		counts[class]++
		return nil
	}
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	if d, ok := d.(*packed); ok {
		err := d.r.Each(context.Background(), lo, hi, func(i int, payload []byte) error {
			getFloats(y, payload)
			return count(i, y)
		})
		return counts, err
	}
	for i := lo; i < hi; i++ {
		if err := readTarget(d, i, x, y); err != nil {
			return nil, fmt.Errorf("sample %d: %w", i, err)
		}
		if err := count(i, y); err != nil {
			return nil, err
		}
	}
	return counts, nil
}
