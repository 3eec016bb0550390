// Package pixel is the low-level set of image kernels behind package picture; most users don't need it. It implements the JPEG
// inverse DCT, color conversion and resizing. The kernels use integer arithmetic, so their results are identical on every
// processor. The portable Go code is the specification; package gen generates the AVX2 assembly, from which that for NEON is
// translated.
package pixel

//go:generate sh -c "cd gen && go run . -out ../avx2_amd64.s -stubs ../avx2_amd64.go -pkg pixel"
//go:generate sh -c "cd ../../compute/kernel/gen && go run ./neon ../../../data/pixel"

// accelerated reports whether the assembly is in use. Tests set it to compare both.
var accelerated = hasAssembly

func clip(v int32) byte { return byte(max(0, min(255, v))) }
