package rpc

import "testing"

func TestPooledBuffersHaveTheRequestedLength(t *testing.T) {
	p := new(bufferPool)
	for _, n := range []int{0, 1, 2, 3, 1000, 1024, 1025, 16384, 1 << 20, 1<<20 + 1, 5 << 20} {
		for range 3 {
			b := p.Get(n)
			if len(*b) != n {
				t.Fatalf("%d bytes for %d", len(*b), n)
			}
			p.Put(b)
		}
	}
	other := make([]byte, 1000) // not from the pool
	p.Put(&other)
	if b := p.Get(1000); cap(*b) < 1000 {
		t.Fatal(cap(*b))
	}
}
