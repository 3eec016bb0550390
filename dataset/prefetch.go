package dataset

import "github.com/dlnode/dlnode/internal/pages"

// Prefetcher is a data set that can load samples before they are read.
type Prefetcher interface {
	Dataset
	// Prefetch starts loading sample i and returns at once.
	Prefetch(i int)
}

// Prefetch starts loading samples that are read soon, if d supports it. They are kept in the
// system's page cache alone, so the caller has to limit their number.
func Prefetch(d Dataset, which []int) {
	p, ok := d.(Prefetcher)
	if !ok {
		return
	}
	for _, i := range which {
		p.Prefetch(i)
	}
}

// Prefetch implements Prefetcher.
func (s *slice) Prefetch(i int) {
	if p, ok := s.base.(Prefetcher); ok {
		p.Prefetch(s.lo + i)
	}
}

// Prefetch implements Prefetcher.
func (o *oneHot) Prefetch(i int) {
	if p, ok := o.base.(Prefetcher); ok {
		p.Prefetch(i)
	}
}

// Prefetch implements Prefetcher.
func (d *packed) Prefetch(i int) {
	if d.Text != nil { // some passes read a little before it
		i = d.Text.begin(i, d.width) / recordTokens
	}
	d.r.Prefetch(i)
}

// resident is a data set whose samples may be in memory.
type resident interface {
	// place returns the memory that the input of sample i is read from, nil if there is none.
	place(i int) []byte
}

// Places appends the memory that samples of d are read from to dst, as far as that is known. It is for a caller that brings them
// into the processor's caches in advance, and must not be changed.
func Places(dst [][]byte, d Dataset, which []int) [][]byte {
	if r, ok := d.(resident); ok {
		for _, i := range which {
			if b := r.place(i); b != nil {
				dst = append(dst, b)
			}
		}
	}
	return dst
}

// placeIn is place for any data set.
func placeIn(d Dataset, i int) []byte {
	if r, ok := d.(resident); ok {
		return r.place(i)
	}
	return nil
}

func (s *slice) place(i int) []byte      { return placeIn(s.base, s.lo+i) }
func (o *oneHot) place(i int) []byte     { return placeIn(o.base, i) }
func (r *relabelled) place(i int) []byte { return placeIn(r.base, i) }
func (d *images) place(i int) []byte     { return d.pixels[i*d.width : (i+1)*d.width] }

func (m *Memory) place(i int) []byte {
	x, _ := m.sample(i)
	b, _ := pages.LittleEndian(x)
	return b
}
