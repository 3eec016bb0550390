// Package nearest finds the vectors that have the largest dot products with a query, by exhaustive search.
package nearest

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// An Index holds vectors of one width. It is not safe for concurrent use.
type Index struct {
	vectors  []float32
	width    int
	products []float32 // [queries, block]
	scratch  kernel.Scratch
}

// block is the number of vectors that are compared with the queries at a time, so that the products stay in the cache.
const block = 256

// New returns an empty index with room for n vectors.
func New(n, width int) *Index { return &Index{vectors: make([]float32, 0, n*width), width: width} }

// Add appends copies of some vectors.
func (x *Index) Add(vectors []float32) { x.vectors = append(x.vectors, vectors...) }

// A Hit is a vector of the index, with its product with a query.
type Hit struct {
	Index   int
	Product float32
}

// Search returns the best k hits for each of some queries, the best first. The lower index wins a tie.
func (x *Index) Search(queries []float32, k int) [][]Hit {
	hits, first := make([][]Hit, len(queries)/x.width), 0
	x.products = slices.Grow(x.products[:0], len(hits)*block)[:len(hits)*block]
	for vectors := range slices.Chunk(x.vectors, block*x.width) {
		n := len(vectors) / x.width
		kernel.Gemm(&x.scratch, false, true, len(hits), n, x.width, queries, x.width, vectors, x.width, x.products, n, false)
		for q := range hits {
			hits[q] = merge(hits[q], k, first, x.products[q*n:][:n])
		}
		first += n
	}
	return hits
}

// merge adds the vectors from index first on to the best k hits.
func merge(best []Hit, k, first int, products []float32) []Hit {
	for i, p := range products {
		at := len(best)
		for at > 0 && p > best[at-1].Product {
			at--
		}
		if at < k {
			best = slices.Insert(best[:min(len(best), k-1)], at, Hit{first + i, p})
		}
	}
	return best
}
