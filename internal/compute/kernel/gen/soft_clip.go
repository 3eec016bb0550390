package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/reg"
)

// softClipFactors makes each x finite, and returns 3/√(x² + 9) of each.
func (s isa) softClipFactors(x []VecVirtual) (factors []VecVirtual) {
	s.clamp(x, math.MaxFloat32)
	for _, v := range x {
		f := s.vec()
		VMULPD(v, v, f)
		VADDPD(all64(s.vec(), 9), f, f)
		VSQRTPD(f, f)
		VDIVPD(f, all64(s.vec(), 3), f)
		factors = append(factors, f)
	}
	return factors
}

// softClip64 replaces each x by x/√(1 + (x/3)²).
func softClip64(s isa, x []VecVirtual) {
	for i, f := range s.softClipFactors(x) {
		VMULPD(f, x[i], x[i])
	}
}

// softClipGrad64 replaces each x by the slope of softClip64.
func softClipGrad64(s isa, x []VecVirtual) {
	for i, f := range s.softClipFactors(x) {
		VMULPD(f, f, x[i])
		VMULPD(f, x[i], x[i])
	}
}
