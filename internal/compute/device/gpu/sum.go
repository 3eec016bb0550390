package gpu

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/ptx"
	"github.com/dlnode/dlnode/internal/compute/rng"
)

// One launch computes a whole device.Sum. Each block has a stretch of one window, which a table describes. A thread has
// two quads that lie half a block of kernel.Quantize apart, since these share their random words.

const (
	sumThreads = 256
	sumOwn     = 2 * quad // elements of a thread
	stretchLen = sumThreads * sumOwn
	intSlots   = 32 // over which the atomic additions of the integers are spread
)

// A stretch is a row of the table. Its addresses are those of its element 0, which may lie before its window.
type stretch struct {
	Terms, Result uint64
	RowBytes      uint64
	From, To      uint32 // its elements in the window
	Window        uint32
	FirstBlock    uint32 // of kernel.Quantize, in the whole gradient
	IsQuantized   uint32
	_             uint32
}

// The places of a stretch's fields in a row of uint32, and the length of that.
const (
	fromWord = 6 + iota
	toWord
	windowWord
	firstBlockWord
	isQuantizedWord
	_
	stretchWords
)

// A summer has three buffers: the table, the arguments of a run, and its report.
//
//	arguments   a key of 64 bits for each term and for the whole; an exponent of 32 bits for each window
//	report      the intSlots of 64 bits; a field of 32 bits for each window; an excess of 32 bits for each term
type summer struct {
	fixed
	device.Sum
	quantizes bool
}

// NewSum implements device.Device.
func (d *Device) NewSum(sum device.Sum) (device.Summer, error) {
	s := &summer{fixed: fixed{device: d}, Sum: sum}
	s.quantizes = slices.ContainsFunc(sum.Windows, func(w device.Window) bool { return w.IsQuantized })
	stretches := s.stretches()
	table, err := binary.Append(nil, binary.LittleEndian, stretches)
	err = cmp.Or(err, s.add(table), s.add(s.arguments(nil, nil)), s.add(s.emptyReport()))
	if err == nil {
		err = s.record(s.write(len(stretches)), len(stretches))
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *summer) resultBytes() int {
	if s.IsWhole {
		return 4
	}
	return 8
}

func (s *summer) stretches() (all []stretch) {
	for i, w := range s.Windows {
		first, isQuantized := 0, uint32(0)
		if w.IsQuantized {
			first, isQuantized = -(w.Lo % kernel.QuantizeBlock), 1
		}
		for n := w.Hi - w.Lo; first < n; first += stretchLen {
			all = append(all, stretch{
				Terms: w.Terms.Address + uint64(4*first), Result: w.Result.Address + uint64(s.resultBytes()*first),
				RowBytes: uint64(4 * w.RowLen()), From: uint32(max(0, -first)), To: uint32(min(n-first, stretchLen)),
				Window: uint32(i), FirstBlock: uint32((w.Lo + first) / kernel.QuantizeBlock), IsQuantized: isQuantized,
			})
		}
	}
	return all
}

func (s *summer) arguments(exponents []int16, noise []rng.Stream) []byte {
	t := program.NewTensor(program.Uint32.Of(2*(s.Terms+1) + len(s.Windows)))
	words := program.Elements[uint32](t)
	for i, stream := range noise {
		words[2*i], words[2*i+1] = stream.Key()
	}
	for i, e := range exponents {
		words[2*(s.Terms+1)+i] = uint32(e)
	}
	return t.Data
}

func (s *summer) emptyReport() []byte {
	return program.NewTensor(program.Uint64.Of(intSlots + (len(s.Windows)+s.Terms+1)/2)).Data
}

func (s *summer) Run(exponents []int16, noise []rng.Stream) *device.Report {
	d, raw, report := s.device, s.emptyReport(), &device.Report{}
	d.Write(s.buffers[1], s.arguments(exponents, noise))
	d.Write(s.buffers[2], s.emptyReport())
	s.launch()
	d.Read(raw, s.buffers[2])
	d.unpack = append(d.unpack, func() {
		for _, part := range program.View[uint64](raw)[:intSlots] {
			report.Ints += part
		}
		words := program.View[uint32](raw)[2*intSlots:]
		for _, field := range words[:len(s.Windows)] {
			report.Fields = append(report.Fields, uint8(field))
		}
		for _, excess := range words[len(s.Windows):][:s.Terms] {
			report.Excess = append(report.Excess, int(excess))
		}
	})
	return report
}

// A sumWriter writes the kernel of a summer.
type sumWriter struct {
	*summer
	*ptx.Kernel
	table, args, report ptx.Value // the addresses of the buffers
	block               ptx.Index

	places [sumOwn]ptx.Index // of the thread's elements, in the stretch
	exist  [sumOwn]ptx.Value
}

func readOnly(address ptx.Value, t ptx.Type) ptx.Array {
	return ptx.Array{Address: address, Type: t, ReadOnly: true}
}

func (w *sumWriter) word(i int) ptx.Value {
	return w.Load(readOnly(w.table, ptx.U32), w.block.Times(stretchWords).Next(i), w.Bool(true))
}

func (w *sumWriter) address(i int) ptx.Value {
	return w.Load(readOnly(w.table, ptx.U64), w.block.Times(stretchWords/2).Next(i), w.Bool(true))
}

func (s *summer) write(blocks int) *ptx.Kernel {
	k := ptx.New(sumThreads)
	w := &sumWriter{summer: s, Kernel: k, table: k.Param(), args: k.Param(), report: k.Param(), block: k.Block(blocks)}
	w.locate()
	window := ptx.Atom(w.word(windowWord), len(s.Windows))
	exponent := k.Load(readOnly(w.args, ptx.S32), window.Next(2*(s.Terms+1)), k.Bool(true))
	scale := pow2(exponent.Neg().Add(s.Bits).To(ptx.S64))
	reported := ptx.Array{Address: w.report, Type: ptx.U32}

	totals := k.Variables(slices.Repeat([]ptx.Value{k.Const(ptx.F64, 0)}, sumOwn))
	greatest := k.Variable(k.Const(ptx.U32, 0))
	next := k.Variables(w.loadTerm(ptx.At(0))) // so that the loads of two terms are under way at once
	k.Loop(s.Terms, func(term ptx.Index) {
		values := next.Get()
		next.Set(w.loadTerm(term.Next(1)))
		values = w.quantize(values, term)
		for i, x := range values {
			totals[i].Set(totals[i].Get().Add(x.To(ptx.F64).Mul(scale).RoundEven()))
		}
		field := greatestMagnitude(values).Shr(23)
		greatest.Set(greatest.Get().Max(field))
		excess := field.Equal(0xff).Select(device.NotFinite, field.As(ptx.S32).Sub(126).Sub(exponent))
		place := term.Next(2*intSlots + len(s.Windows))
		k.Accumulate(ptx.MaxU32, reported, place, excess, excess.Greater(0))
	})

	ints, field := k.Const(ptx.U64, 0), greatest.Get()
	results := totals.Get()
	for _, total := range results {
		ints = ints.Add(total.To(ptx.S64).As(ptx.U64))
	}
	for mask := ptx.WarpSize / 2; mask > 0; mask /= 2 {
		ints, field = ints.Add(k.FromLane(ints, mask)), field.Max(k.FromLane(field, mask))
	}
	warp, lane := k.DivMod(k.Thread(), ptx.WarpSize)
	_, slot := k.DivMod(warp.PlusTimes(w.block, sumThreads/ptx.WarpSize), intSlots)
	isFirst, place := k.Below(lane, 1), window.Next(2*intSlots)
	k.Accumulate(ptx.AddU64, ptx.Array{Address: w.report, Type: ptx.U64}, slot, ints, isFirst)
	// The field only grows, so any earlier value of it may spare the atomic operation.
	k.Accumulate(ptx.MaxU32, reported, place, field, isFirst.And(field.Greater(k.Load(reported, place, isFirst))))

	if s.IsWhole {
		for i, total := range results {
			results[i] = total.Mul(pow2(exponent.Sub(s.Bits).To(ptx.S64))).To(ptx.F32)
		}
		results = w.quantize(results, ptx.At(s.Terms))
	}
	for i, x := range results {
		k.Store(ptx.Array{Address: w.address(1), Type: x.Type()}, w.places[i], x, w.exist[i])
	}
	return k
}

// locate sets places and exist. Without quantization, stretches begin with quads, which are then accessed at once.
func (w *sumWriter) locate() {
	const half = kernel.QuantizeBlock / 2
	block, own := w.DivMod(w.Thread(), half/quad)
	for i := range sumOwn {
		first := block.Times(kernel.QuantizeBlock).PlusTimes(own, quad).Next(i / quad * half)
		w.places[i], w.exist[i] = first.Next(i%quad), w.Int(first).As(ptx.U32).Less(w.word(toWord))
		if w.quantizes {
			place := w.Int(w.places[i]).As(ptx.U32)
			w.exist[i] = place.AtLeast(w.word(fromWord)).And(place.Less(w.word(toWord)))
		}
	}
}

// loadTerm returns the thread's elements of a term, or zeros after the last.
func (w *sumWriter) loadTerm(term ptx.Index) (values []ptx.Value) {
	row := readOnly(w.address(2).FMA(w.Int(term).To(ptx.U64), w.address(0)), ptx.F32)
	for i, place := range w.places {
		values = append(values, w.Load(row, place, w.exist[i].And(w.Below(term, w.Terms))))
	}
	return values
}

// greatestMagnitude returns the bits of the float32 with the greatest magnitude, without its sign.
func greatestMagnitude(values []ptx.Value) ptx.Value {
	top := values[0].As(ptx.U32).Like(0)
	for _, x := range values {
		top = x.As(ptx.U32).And(0x7fffffff).Max(top)
	}
	return top
}

// quantize is kernel.Quantize with one of the streams of noise, if the window is quantized.
func (w *sumWriter) quantize(values []ptx.Value, stream ptx.Index) []ptx.Value {
	const threads, infinity, leastTop = kernel.QuantizeBlock / sumOwn, 0x7f800000, (127 - 100) << 23
	if !w.quantizes {
		return values
	}
	top := greatestMagnitude(values).Max(leastTop)
	for mask := threads / 2; mask > 0; mask /= 2 {
		top = top.Max(w.FromLane(top, mask))
	}
	unit := top.Add(0x1fffff).And(infinity).Sub((2 + w.QuantizedBits - 4) << 23)
	inverse := unit.Like(254 << 23).Sub(unit)
	applies := w.word(isQuantizedWord).NotEqual(0).And(top.Less(infinity))

	key := w.Load(readOnly(w.args, ptx.U64), stream, w.Bool(true))
	counter := w.word(firstBlockWord).To(ptx.U64).FMA(threads, w.Int(w.Thread()).To(ptx.U64))
	words, rounded := philox(key, counter, key.Like(0)), make([]ptx.Value, len(values))
	for i, x := range values {
		random := words[i%quad].Shr(16 * (i / quad)).And(0xffff)
		noise := random.FMA(2, 1).To(ptx.F32).Mul(0x1p-17)
		rounded[i] = applies.Select(x.Mul(inverse.As(ptx.F32)).Add(noise).Floor().Mul(unit.As(ptx.F32)), x)
	}
	return rounded
}
