// Package pieces identifies tensors by the SHA-256 of their pieces. Unlike the hash of a file, these hashes are
// computed on all cores, and each verifies its piece alone. One pass over the frozen base of a run thus serves its
// fingerprint, its checkpoints, and the nodes that copy it.
//
// A piece is at most 2 MiB of one tensor, in 16 bits if that is exact for the whole tensor. The hashes depend only on the values, not on
// how they are stored, except that a quantized tensor is hashed as its blocks.
// Run fingerprints contain them, so their definition must not change.
package pieces

import (
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/safetensors"
)

// Bytes is the maximum size of a piece.
const Bytes = 2 << 20

// Index has the hashes of some tensors, by their names.
type Index map[string]Tensor

// Tensor is an entry of an Index.
type Tensor struct {
	Shape []int
	DType floats.Type // in which it is hashed
	Sums  [][32]byte  // of its pieces; zero for a piece of zeros

	Values floats.Values // that were hashed; empty if they were in a file
}

// Cut returns the pieces of a tensor that is hashed in the given type. They share its memory.
func Cut(v floats.Values, dtype floats.Type) (all []floats.Values) {
	for at, n := 0, dtype.Len(Bytes); at < v.Len(); at += n {
		all = append(all, v.Slice(at, at+n))
	}
	return all
}

// Count returns the number of pieces of n elements.
func Count(n int, dtype floats.Type) int { return (n + dtype.Len(Bytes) - 1) / dtype.Len(Bytes) }

// Hash sets the DType and the Sums of all tensors from their Values. Narrow values are never modified, so a tensor that
// has the same name and memory in known is not hashed again.
func (x Index) Hash(known Index) {
	todo := make(chan func(), 64)
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for hash := range todo {
				hash()
			}
		})
	}
	for name, t := range x {
		if k := known[name]; k.Values.Same(t.Values) {
			t.DType, t.Sums = k.DType, k.Sums
		} else {
			t.DType = floats.Narrowest(t.Values)
			all := Cut(t.Values, t.DType)
			t.Sums = make([][32]byte, len(all))
			for i, piece := range all {
				todo <- func() { t.Sums[i] = sum(piece, t.DType) }
			}
		}
		x[name] = t
	}
	close(todo)
	workers.Wait()
}

func sum(piece floats.Values, dtype floats.Type) [32]byte {
	if piece.IsZero() {
		return [32]byte{}
	}
	h := sha256.New()
	for chunk := range piece.Chunks(dtype) {
		h.Write(chunk)
	}
	return [32]byte(h.Sum(nil))
}

// Read returns the index of a safetensors file whose tensors have their narrowest types. It has one piece in memory at a time.
func Read(r io.Reader, size int64) (Index, error) {
	entries, err := safetensors.ReadHeader(r, size, false)
	if err != nil {
		return nil, err
	}
	x := Index{}
	for _, e := range entries {
		if !e.DType.Holds(0) {
			return nil, fmt.Errorf("tensor %q has the dtype %s", e.Name, e.DType)
		}
		t, buf := Tensor{Shape: e.Shape, DType: e.DType}, floats.Make(e.DType, e.DType.Len(min(e.Size, Bytes)))
		for left := e.DType.Len(e.Size); left > 0; left -= buf.Len() {
			piece := buf.Slice(0, left)
			if err := piece.Read(r); err != nil {
				return nil, fmt.Errorf("tensor %q: %w", e.Name, err)
			}
			t.Sums = append(t.Sums, sum(piece, e.DType))
		}
		x[e.Name] = t
	}
	return x, nil
}

// Digest identifies the names, shapes and values of the tensors.
func (x Index) Digest() [32]byte {
	h := sha256.New()
	fmt.Fprintln(h, "dlnode pieces 1")
	for _, name := range slices.Sorted(maps.Keys(x)) {
		fmt.Fprintf(h, "%x %d %s %x\n", name, x[name].Shape, x[name].DType, x[name].Sums)
	}
	return [32]byte(h.Sum(nil))
}
