package kernel

import (
	"strings"

	"golang.org/x/sys/cpu"
)

//go:generate sh -c "cd gen && go run . -set avx2 -out ../avx2_amd64.s -table ../avx2_amd64.go"
//go:generate sh -c "cd gen && go run . -set avx512 -out ../avx512_amd64.s -table ../avx512_amd64.go"

// implementation is what a variant runs for a function of the table.
type implementation struct {
	function, variant string
	code              any
}

// native returns the variants in assembly that this CPU and its operating system support.
func native() []variant {
	var vs []variant
	x := &cpu.X86
	if x.HasAVX512F && x.HasAVX512DQ && x.HasAVX512BW && x.HasAVX512VL && x.HasBMI2 {
		vs = append(vs, variant{name: "avx512", rows: 12, cols: 32, rowsOne: 14, rowsFour: 6, packs: true, copiesFor: 1024})
	}
	if x.HasAVX2 && x.HasFMA && x.HasBMI2 {
		vs = append(vs, variant{name: "avx2", rows: 6, cols: 16, rowsOne: 8, rowsFour: 2, packs: true, copiesFor: columnsFor})
	}
	return vs
}

// assembly returns a variant's code for a function of the table; nil if there is none, or
// none that this CPU can run.
func assembly(function, variant string) any {
	if function == "foldCRC" && !cpu.X86.HasAVX512VPCLMULQDQ {
		return nil
	}
	for _, set := range [][]implementation{avx2Functions, avx512Functions} {
		for _, a := range set {
			if a.function == function && a.variant == variant {
				return a.code
			}
		}
	}
	return nil
}

// lacks lists the instruction sets that the AVX2 variant needs and that this CPU or its operating system does not support.
func lacks() string {
	var missing []string
	for _, f := range []struct {
		name string
		has  bool
	}{{"AVX2", cpu.X86.HasAVX2}, {"FMA", cpu.X86.HasFMA}, {"BMI2", cpu.X86.HasBMI2}} {
		if !f.has {
			missing = append(missing, f.name)
		}
	}
	if len(missing) == 0 {
		return ""
	}
	return "this processor has no " + strings.Join(missing, ", ")
}
