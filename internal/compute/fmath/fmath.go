// Package fmath provides the scalar math functions that training uses. Their results are bit-identical on every machine and for
// every compiler setting.
//
// Package math can't give that. Its Exp is hand-written assembly on some
// architectures and Go on others, and its Log, Pow, Sin and Cos are Go
// whose products the compiler may fuse into the following addition (it does on
// arm64, ppc64le, riscv64, s390x, and on amd64 with GOAMD64=v3). A fused
// product is rounded once instead of twice, so the last bit may differ, and with it
// the whole model.
//
// Here every product that feeds an addition is written float64(x*y): the
// conversion is a rounding the language promises to keep. Where one rounding is
// wanted, the code calls math.FMA, which is specified exactly, in hardware or
// not. The other functions that it takes from package math are exact, too: Sqrt,
// Abs, Floor and the conversions of bits.
//
// The functions serve schedules, bias corrections, initialisers and rotations, and define the element-wise operations
// of traced programs. Those whose names end in 32 take float32. The ones that are common in training compute with a
// fixed sequence of instructions that every SIMD unit has, so that their vector forms in internal/compute/kernel have
// the same bits.
//
// The constants and coefficients are exported for the code generators that repeat the functions. Never modify them.
//
// Every function accepts every argument, including subnormal numbers and infinities. Except for FMA32 and ExpParts32,
// the only NaN that they return is the canonical one: see [Quiet] and [Quiet32].
//
// Each function states its greatest error in ulp, units in the last place of the true result. The tests measure it
// against 320-bit arithmetic for float64, and against float64 for float32.
package fmath

const nan64 = uint64(0x7ff8000000000000) // a quiet NaN
