package kernel

import (
	"slices"
	"testing"
	"unsafe"
)

// Products go through the list of a Prefetch once, from one product to the next, and have the same results.
func TestPrefetchingChangesNoProduct(t *testing.T) {
	each(t, func(t *testing.T) {
		src := source(36)
		var s Scratch
		wanted := make([]byte, 2*maxPrefetch)
		PrefetchNow(nil)
		PrefetchNow(wanted[1:])
		s.Prefetch([][]byte{nil, wanted[3:700], wanted})
		if !active.packs {
			if s.prefetchLists.next != nil {
				t.Error("there is a list that no code reads")
			}
			return
		}
		last := len(s.prefetchLists.later) - 1
		if bytes := 4 * active.cols * last; bytes < maxPrefetch || bytes > maxPrefetch+4*active.cols {
			t.Errorf("asks for %d bytes, want %d", bytes, maxPrefetch)
		}
		const m, n, k = 50, 70, 61
		multiply := productCheck(&s, m, n, k, src.normal(m*k), src.normal(k*n), src.normal(m*n), false, fenced)
		for *s.prefetchLists.next != 0 {
			before := s.prefetchLists.next
			multiply(t)
			if s.prefetchLists.next == before {
				t.Fatal("the products ask for nothing")
			}
		}
		multiply(t)
		if s.prefetchLists.next != &s.prefetchLists.later[last] {
			t.Error("a product goes beyond the end of the list")
		}
	})
}

func TestAColumnPrefetchesAllOfTheNextOne(t *testing.T) {
	each(t, func(t *testing.T) {
		v := active
		if !v.packs {
			t.Skip("prefetches nothing")
		}
		const rows, k = 2 * kBlock, kBlock
		for _, width := range []int{v.cols, 2 * v.cols} {
			n := 2 * width
			x := make([]float32, rows*n)
			var w prefetchLists
			for _, b := range []matrix{{x, n, 1}, {x, 1, rows}} {
				for _, c := range []struct{ j, nextRow, nextCol int }{{0, 0, width}, {width, k, 0}} {
					w.nextColumn(v, b, 0, k, c.j, width, n)
					lines := map[uintptr]bool{}
					for _, at := range w.column[:slices.Index(w.column[:], 0)] {
						for line := 0; line < 4*v.cols; line += lineBytes {
							lines[(at+uintptr(line))/lineBytes] = true
						}
					}
					for i := range k * width {
						if e := b.from(c.nextRow+i/width, c.nextCol+i%width); !lines[uintptr(unsafe.Pointer(&e[0]))/lineBytes] {
							t.Fatalf("strides %d and %d, after %d columns from %d on: element %d is not asked for", b.rs, b.cs, width, c.j, i)
						}
					}
					if want := k * width * 4 / lineBytes; len(lines) != want {
						t.Errorf("asks for %d lines, want %d", len(lines), want)
					}
				}
			}
		}
	})
}
