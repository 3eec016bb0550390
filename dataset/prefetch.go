package dataset

import "github.com/dlnode/dlnode/internal/compute/pages"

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

// Places appends the memory that samples of d are read from to dst, as far as that is known. It is for a caller that brings them
// into the processor's caches in advance, and must not be changed.
//
// Nothing is known about a data set of another package, unless it has a method ReadsFrom() Dataset. With that it promises to
// read each sample from that of the same number in the other data set, and to wait for nothing else.
func Places(dst [][]byte, d Dataset, which []int) [][]byte {
	for _, i := range which {
		b := place(d, i)
		if b == nil {
			break
		}
		dst = append(dst, b)
	}
	return dst
}

// place returns the memory of the input of sample i, nil if that is not known. It is no method, since a type that embeds a
// Memory would have it too, though its samples may be others.
func place(d Dataset, i int) []byte {
	switch d := d.(type) {
	case *Memory:
		x, _ := d.sample(i)
		return pages.BytesOf(x)
	case *images:
		return d.pixels[i*d.width : (i+1)*d.width]
	case *slice:
		return place(d.base, d.lo+i)
	case *oneHot:
		return place(d.base, i)
	case *relabelled:
		return place(d.base, i)
	case interface{ ReadsFrom() Dataset }:
		return place(d.ReadsFrom(), i)
	}
	return nil
}
