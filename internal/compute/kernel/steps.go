package kernel

// Steps holds one vector per timestep, in rows that are Stride elements apart. The vector of head h starts at h times its length.
type Steps struct {
	X      []float32
	Stride int
}

// After returns the steps after the first n.
func (s Steps) After(n int) Steps { return Steps{s.X[n*s.Stride:], s.Stride} }

// Right returns the steps without the first n elements of each. Steps without elements stay so.
func (s Steps) Right(n int) Steps {
	if s.X != nil {
		s.X = s.X[n:]
	}
	return s
}

// from returns what begins at a step and at an element of it.
func (s Steps) from(step, at int) []float32 { return s.X[step*s.Stride+at:] }

func (s Steps) matrix(at int) matrix { return matrix{s.X[at:], s.Stride, 1} }

// transposeSteps sets dst, whose rows lie width apart, to the transpose of n steps of dim elements: blocks of 8 by 8 the fast way, if
// there is one, the rest one by one.
func transposeSteps(dst, src []float32, n, dim, width, stride int) {
	fast := 0
	if transposeKernel.run != nil && n >= 8 {
		fast = dim &^ 7
	}
	for j := 0; j < n && fast > 0; j += 8 {
		j := min(j, n-8) // the last block may overlap the one before
		for c := 0; c < fast; c += 8 * callBlocks {
			transposeKernel.run(&dst[c*width+j], &src[j*stride+c], min(callBlocks, (fast-c)/8), width, stride)
		}
	}
	for j := 0; j < n && fast < dim; j++ {
		for c := fast; c < dim; c++ {
			dst[c*width+j] = src[j*stride+c]
		}
	}
}

// copyStepsKernel is CopySteps for n > 0 steps of whole cache lines. Strides count elements.
var copyStepsKernel = define[func(dst, src *float32, n, dim, dstStride, srcStride int)]("copySteps", nil)

// CopySteps copies the first dim > 0 elements of n steps.
func CopySteps(dst, src Steps, n, dim int) {
	if copyStepsKernel.run == nil || dim%lineFloats != 0 {
		for j := range n {
			copy(dst.from(j, 0)[:dim], src.from(j, 0))
		}
		return
	}
	for j, some := 0, rowsOfCall(dim); j < n; j += some {
		last := min(j+some, n) - 1
		_, _ = dst.from(last, 0)[dim-1], src.from(last, 0)[dim-1]
		copyStepsKernel.run(&dst.from(j, 0)[0], &src.from(j, 0)[0], last+1-j, dim, dst.Stride, src.Stride)
	}
}

// clearSteps sets dim elements of n steps to +0, from element at on, unless x is empty.
func clearSteps(x Steps, at, n, dim int) {
	for c := 0; c < dim && x.X != nil; c += len(zeroRow) {
		CopySteps(x.Right(at+c), Steps{X: zeroRow[:]}, n, min(len(zeroRow), dim-c))
	}
}
