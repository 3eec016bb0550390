package dataset

import "github.com/dlnode/dlnode/internal/compute/pages"

// prefetcher is a dataset that can load samples before they are read.
type prefetcher interface {
	Dataset
	// Prefetch starts loading sample i and returns immediately.
	Prefetch(i int)
}

// Prefetch starts loading the given samples, if d is a prefetcher. They are held only in the operating system's page cache, so
// the caller must limit their number.
func Prefetch(d Dataset, which []int) {
	if p, ok := d.(prefetcher); ok {
		for _, i := range which {
			p.Prefetch(i)
		}
	}
}

// Prefetch implements prefetcher.
func (v *view) Prefetch(i int) {
	if p, ok := v.base.(prefetcher); ok {
		p.Prefetch(v.lo + i)
	}
}

// Prefetch implements prefetcher.
func (d *packed) Prefetch(i int) {
	if d.Text != nil { // some epochs start slightly earlier
		i = d.Text.begin(i, d.width) / recordTokens
	}
	d.r.Prefetch(i)
}

// Places appends the memory that backs the given samples to dst, stopping at the first sample for which it is unknown. It lets a
// caller prefetch samples into the CPU caches. The memory must not be modified.
//
// A dataset of another package can opt in with a method ReadsFrom() Dataset. It thereby promises that each sample is read from the
// sample with the same index in that dataset, without any other blocking.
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

// place returns the memory of the input of sample i, or nil if it is unknown. It is not a method, because a type that embeds
// Memory would inherit it even if its samples are different.
func place(d Dataset, i int) []byte {
	switch d := d.(type) {
	case *Memory:
		x, _ := d.sample(i)
		return pages.BytesOf(x)
	case *byteImages:
		return d.image(i)
	case interface{ viewed() *view }:
		return place(d.viewed().base, d.viewed().lo+i)
	case interface{ ReadsFrom() Dataset }:
		return place(d.ReadsFrom(), i)
	}
	return nil
}
