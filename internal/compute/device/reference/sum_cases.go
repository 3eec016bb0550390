package reference

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// SumOf describes a case of a device.Sum.
type SumOf struct {
	Lens          []int // of the windows
	Terms         int
	QuantizedBits int // of each window but the third; 0 means none
	IsWhole       bool

	// Overflows gives the last term an element beyond its grid, and the first one a NaN.
	Overflows bool
}

// Sum returns a case whose results are the report, and the sums unless they are undefined. Its grids are so coarse that
// most terms are rounded, and some of those are ties.
func Sum(of SumOf) Case {
	const bits, exponent = 20, 3
	return Case{fmt.Sprintf("the sum %+v", of), func(_ context.Context, d device.Device) ([]program.Tensor, error) {
		s := &scope{Device: d}
		defer s.close()
		sum := device.Sum{Terms: of.Terms, Bits: bits, QuantizedBits: of.QuantizedBits, IsWhole: of.IsWhole}
		var sums []program.Tensor
		var exponents []int16
		var noise []rng.Stream
		end, typ := 0, program.Float64
		if of.IsWhole {
			typ = program.Float32
		}
		for i, n := range of.Lens {
			w := device.Window{Lo: end, Hi: end + n, IsQuantized: of.QuantizedBits > 0 && i != 2}
			w.Terms, w.Result = s.upload(of.terms(i, w).Data), s.upload(make([]byte, w.RowLen()*typ.Size()))
			sum.Windows, end = append(sum.Windows, w), w.Hi
			sums, exponents = append(sums, program.NewTensor(typ.Of(n))), append(exponents, int16(exponent+i))
		}
		for term := range of.Terms + 1 {
			noise = append(noise, rng.New(1, rng.Quantize, 0, uint64(term), 0))
		}
		if s.err != nil {
			return nil, s.err
		}
		summer, err := d.NewSum(sum)
		if err != nil {
			return nil, err
		}
		defer summer.Close()
		summer.Run(exponents, noise) // a second run must not see the first
		report := summer.Run(exponents, noise)
		for i, w := range sum.Windows {
			d.Read(sums[i].Data, w.Result)
		}
		if err := d.Wait(); err != nil {
			return nil, err
		}
		results := []program.Tensor{program.TensorOf(program.Uint8.Of(len(report.Fields)), report.Fields...)}
		for _, excess := range report.Excess {
			results = append(results, program.TensorFrom(program.Int32.Of(), float64(excess)))
		}
		if of.Overflows {
			return results, nil
		}
		return append(append(results, program.TensorOf(program.Uint64.Of(), report.Ints)), sums...), nil
	}}
}

// terms returns the rows of a window.
func (of SumOf) terms(window int, w device.Window) program.Tensor {
	t := Uniform(program.Float32.Of(of.Terms, w.RowLen()), uint64(window))
	elements := program.Elements[float32](t)
	for i := range elements {
		if i%w.RowLen() >= w.Hi-w.Lo {
			elements[i] = 0
		} else if i%5 == 0 {
			elements[i] = float32(int32(elements[i]*0x1p18)) * 0x1p-18
		}
	}
	if of.Overflows && window == 0 {
		elements[0], elements[len(elements)-w.RowLen()] = program.Elements[float32](notANumber)[0], -1000
	}
	return t
}

var notANumber = program.TensorOf(program.Uint32.Of(), uint32(program.NaN32))

// Checksum returns the case of a vector whose parts have some lengths. A negative one stands for so many bytes.
func Checksum(pieceLen int, lens ...int) Case {
	name := fmt.Sprint("the checksum of the parts ", lens)
	return Case{name, func(_ context.Context, d device.Device) ([]program.Tensor, error) {
		s := &scope{Device: d}
		defer s.close()
		v := device.Vector{PieceLen: pieceLen}
		for i, n := range lens {
			bytes := max(4*n, -n)
			b := s.upload(mixture(program.Uint32.Of(bytes/4+2), uint64(i)).Data).Slice(4, bytes) // which is not aligned
			v.Parts = append(v.Parts, device.Part{Buffer: b, IsBytes: n < 0})
		}
		if s.err != nil {
			return nil, s.err
		}
		checksum, err := d.NewChecksum(v)
		if err != nil {
			return nil, err
		}
		defer checksum.Close()
		results := program.NewTensor(program.Uint32.Of(2))
		for i := range results.Len() { // a second run must not see the first
			checksum.Run(&program.Elements[uint32](results)[i])
		}
		return []program.Tensor{results}, d.Wait()
	}}
}
