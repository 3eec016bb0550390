package main

// change replaces all occurrences of a text in a file of dlnode.
type change struct{ file, from, to string }

// whole, as the text to replace, is all of a file.
const whole = ""

var changes = []change{
	// Ranks add and send float32.
	{"allreduce/reducer.go", "[]float64", "[]float32"},
	{"allreduce/reducer.go", "r.cfg.SegmentBytes / 8 / align}", "r.cfg.SegmentBytes / 4 / align}"},
	{"allreduce/finish.go", "[]float64", "[]float32"},
	{"allreduce/finish.go", "r.cfg.SegmentBytes/8))", "r.cfg.SegmentBytes/4))"},
	{"allreduce/finish.go", "packing.DecodeInts(acc, ", "packing.DecodeFloats(acc, "},
	{"allreduce/finish.go", "packing.AddInts(acc, ", "addPacked(acc, "},
	{"allreduce/finish.go", "kernel.Lengthen(", "kernel.AddBias("}, // never called: no summand is short
	{"allreduce/frame.go", "packing.AppendInts(", "packing.AppendFloats("},
	{"allreduce/frame.go", "c.AppendInts(", "c.AppendFloats("},
	{"allreduce/frame.go", "packing.MaxInts(len(f.Payload)/8)", "packing.MaxFloats(len(f.Payload)/4)"},
	{"allreduce/frame.go", "kernel.Lengthen(", "kernel.AddBias("},
	{"allreduce/frame.go", "\treturn 8\n", "\treturn 4\n"},
	{"allreduce/frame.go", "var torn [8]byte", "var torn [4]byte"},
	{"allreduce/frame.go", "len(p) / 8\n", "len(p) / 4\n"},
	{"allreduce/frame.go", "p[:8*whole]", "p[:4*whole]"},
	{"allreduce/frame.go", "p[8*whole:]", "p[4*whole:]"},
	{"allreduce/wire_little.go", "float64", "float32"},
	{"allreduce/wire_little.go", "8*len(v)", "4*len(v)"},
	{"allreduce/wire_little.go", "%8 != 0", "%4 != 0"},
	{"allreduce/wire_little.go", "len(b)/8", "len(b)/4"},
	{"allreduce/wire_little.go", "ok && kernel.Shorten(read32(dst), v)", "false && ok && kernel.Max(v) > 0"},
	{"allreduce/wire.go", whole, `package allreduce

import (
	"github.com/dlnode/dlnode/allreduce/packing"
	"github.com/dlnode/dlnode/internal/compute/kernel"
)

func sumWire(dst, x []float32, src []byte, _ int)      { kernel.Blend(dst, x, read32(src), 1, 1) }
func sumShortWire(dst, x []float32, src []byte, _ int) { sumWire(dst, x, src, 4) }
func setWire(dst []float32, src []byte, _ int)         { copy(dst, read32(src)) }
func addFloats(dst, src []float32)                     { kernel.AddBias(dst, src) }

func addPacked(acc []float32, src []byte) error {
	v := make([]float32, len(acc))
	err := packing.DecodeFloats(v, src)
	addFloats(acc, v)
	return err
}
`},

	// A sum holds float32 and does not round. A process that is alone makes the mean at once, from one or two terms.
	{"allreduce/exact/sum.go", "acc    []float64 //", "acc    []float32 //"},
	{"allreduce/exact/sum.go", "pages.Float64s(", "pages.Float32s("},
	{"allreduce/exact/sum.go", "AddBlockWith(s.acc,", "AddBlockWith(nil,"},
	{"allreduce/exact/sum.go", "() []float64", "() []float32"},
	{"allreduce/exact/sum.go", "kernel.RoundNew(s.acc[b.Lo:b.Hi], g, s.scale[b.tensor])", "0 * uint64(copy(s.acc[b.Lo:b.Hi], g)), 0"},
	{"allreduce/exact/sum.go", "return kernel.RoundAdd(s.acc[b.Lo:b.Hi], g, s.scale[b.tensor])", "kernel.AddBias(s.acc[b.Lo:b.Hi], g)\nreturn 0, 0"},
	{"allreduce/exact/sum.go", "total []float64, lo int,", "total []float32, lo int,"},
	{"allreduce/exact/sum.go", "total []float64, unit, denom float64) (sum uint64) {", `total []float32, _, denom float64) (sum uint64) {
	kernel.Scale(dst, total, float32(1/denom))
	return 0
}

// was is the original function, which nothing calls.
func was(dst []float32, total []float64, unit, denom float64) (sum uint64) {`},
	{"allreduce/exact/short.go", whole, `package exact

func (s *Sum) ResetShort(exps []int16, _ []float32)       { s.Reset(exps) }
func (s *Sum) Short() bool                                { return false }
func (s *Sum) addShort(*block, []float32) (uint64, uint8) { panic("no sum is short") }
`},
	{"allreduce/exact/direct.go", whole, `package exact

import "github.com/dlnode/dlnode/internal/compute/kernel"

func (s *Sum) ResetDirect(exps []int16, terms int, denom float64, spare []float32) bool {
	if s.Reset(exps); terms == 1 || terms == 2 {
		s.direct, s.denom, s.mean = terms, denom, [][]float32{spare, s.acc}[terms-1]
	}
	return s.Direct()
}

func (s *Sum) Direct() bool    { return s.direct > 0 }
func (s *Sum) Mean() []float32 { return s.mean }

func (s *Sum) addDirect(b *block, g []float32, _ []float64) (uint64, uint8) {
	if mean, by := s.mean[b.Lo:b.Hi], float32(1/s.denom); b.added == 1 {
		kernel.Scale(mean, g, by)
	} else {
		kernel.Blend(mean, mean, g, 1, by)
	}
	return 0, 0
}
`},

	// The totals are float32.
	{"internal/engine/step/header.go", "[]float64, _ [][]byte", "[]float32, _ [][]byte"},
	{"internal/engine/step/header.go", "[]float64, headers [][]byte", "[]float32, headers [][]byte"},
}
