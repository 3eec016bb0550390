package optim

import "github.com/dlnode/dlnode/internal/compute/kernel"

const (
	// gramDamping is added to the eigenvalues of a Gram matrix with the trace 1. It keeps directions that hold only
	// rounding errors from growing as large as the others.
	gramDamping = 1e-4

	// rootIterations is the number of Newton-Schulz iterations. Each multiplies a small eigenvalue by 2.25, so twelve
	// raise gramDamping to about 1, and the others converge. A fixed number gives the same bits on every processor.
	rootIterations = 16
)

// An orthogonalizer evens out the singular values of matrices with few rows and many columns. It reads such a matrix
// only twice, since it iterates on the small Gram matrix.
type orthogonalizer struct {
	rows, columns int
	scratch       kernel.Scratch
	result        []float32 // [rows, columns]

	// These are [rows, rows].
	root, inverse    []float32 // converge to the square root of the Gram matrix, and to its inverse
	correction, next []float32
}

func newOrthogonalizer(rows, columns int) *orthogonalizer {
	square := func() []float32 { return make([]float32, rows*rows) }
	return &orthogonalizer{
		rows:       rows,
		columns:    columns,
		result:     make([]float32, rows*columns),
		root:       square(),
		inverse:    square(),
		correction: square(),
		next:       square(),
	}
}

// apply scales x to the norm 1, and returns (x·xᵀ + gramDamping·I)^(−1/2)·x. The next call overwrites the result.
func (o *orthogonalizer) apply(x []float32) []float32 {
	m, n := o.rows, o.columns
	kernel.Scale(x, x, scaleTo(1, globalNorm(x)))
	kernel.Gemm(&o.scratch, false, true, m, m, n, x, n, x, n, o.root, m, false)
	o.addToDiagonal(o.root, gramDamping)
	o.invertRoot()
	kernel.GemmLowRank(&o.scratch, false, false, m, n, m, o.inverse, m, x, n, o.result, n, false)
	return o.result
}

// invertRoot sets o.inverse to the inverse square root of o.root, whose eigenvalues must lie between 0 and 3. It uses
// the coupled Newton-Schulz iteration, which is stable in float32.
func (o *orthogonalizer) invertRoot() {
	clear(o.inverse)
	o.addToDiagonal(o.inverse, 1)
	for range rootIterations {
		// correction = (3·I − inverse·root)/2
		o.multiply(o.correction, o.inverse, o.root)
		kernel.Scale(o.correction, o.correction, -0.5)
		o.addToDiagonal(o.correction, 1.5)

		o.multiply(o.next, o.root, o.correction)
		o.root, o.next = o.next, o.root
		o.multiply(o.next, o.correction, o.inverse)
		o.inverse, o.next = o.next, o.inverse
	}
}

// multiply sets dst to the product of two square matrices.
func (o *orthogonalizer) multiply(dst, a, b []float32) {
	kernel.GemmNN(&o.scratch, o.rows, o.rows, o.rows, a, b, dst, false)
}

func (o *orthogonalizer) addToDiagonal(square []float32, x float32) {
	for i := range o.rows {
		square[i*o.rows+i] += x
	}
}
