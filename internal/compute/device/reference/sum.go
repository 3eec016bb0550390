package reference

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

type summer struct {
	device *Device
	device.Sum
}

// NewSum implements device.Device.
func (d *Device) NewSum(sum device.Sum) (device.Summer, error) { return summer{d, sum}, nil }

func (summer) Close() {}

func (s summer) Run(exponents []int16, noise []rng.Stream) *device.Report {
	report := &device.Report{}
	s.device.enqueue(func() {
		report.Fields, report.Excess = make([]uint8, len(s.Windows)), make([]int, s.Terms)
		for i := range s.Windows {
			s.add(i, int(exponents[i]), noise, report)
		}
	})
	return report
}

// add sums one window.
func (s summer) add(window, exponent int, noise []rng.Stream, report *device.Report) {
	w := s.Windows[window]
	quantize := func(x []float32, stream int) {
		if w.IsQuantized {
			kernel.Quantize(x, w.Lo, s.QuantizedBits, noise[stream])
		}
	}
	rows, totals := program.View[float32](s.device.memory(w.Terms)), make([]float64, w.Hi-w.Lo)
	for term := range s.Terms {
		x := slices.Clone(rows[term*w.RowLen():][:len(totals)])
		quantize(x, term)
		ints, field := kernel.RoundAdd(totals, x, math.Ldexp(1, s.Bits-exponent))
		report.Ints, report.Fields[window] = report.Ints+ints, max(report.Fields[window], field)
		report.Excess[term] = max(report.Excess[term], int(field)-126-exponent)
		if field == 0xff {
			report.Excess[term] = device.NotFinite
		}
	}
	result := s.device.memory(w.Result)
	if !s.IsWhole {
		copy(program.View[float64](result), totals)
		return
	}
	sums := program.View[float32](result)[:len(totals)]
	kernel.Narrow(sums, totals, math.Ldexp(1, exponent-s.Bits))
	quantize(sums, s.Terms)
}

type checksum struct {
	device *Device
	device.Vector
}

// NewChecksum implements device.Device.
func (d *Device) NewChecksum(v device.Vector) (device.Checksum, error) { return checksum{d, v}, nil }

func (checksum) Close() {}

func (c checksum) Run(result *uint32) {
	c.device.enqueue(func() {
		var words, crcs []byte
		for _, p := range c.Parts {
			if !p.IsBytes {
				words = append(words, c.device.memory(p.Buffer)...)
				continue
			}
			for _, b := range c.device.memory(p.Buffer) {
				words = binary.LittleEndian.AppendUint32(words, math.Float32bits(float32(b)))
			}
		}
		for piece := range slices.Chunk(words, 4*c.PieceLen) {
			crcs = binary.LittleEndian.AppendUint32(crcs, kernel.CRC32C(0, piece))
		}
		*result = kernel.CRC32C(0, crcs)
	})
}
