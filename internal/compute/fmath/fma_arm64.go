package fmath

// FMA32 returns a*b + c with one rounding. It is written in assembly because the compiler may fuse that expression but does not have
// to. Which NaN is returned is not specified.
func FMA32(a, b, c float32) float32
