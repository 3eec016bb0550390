package traced

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// A Pass computes one microbatch at a time, in memory that grows as needed. Its zero value is ready to use.
type Pass struct {
	step       *Step
	microbatch divide.Microbatch
	gradient   []float32
	slots      []program.Tensor
	block      []float32

	isFinished []bool   // by slot: see finishSlot
	finished   []Window // that have not been handed over

	values   []float64 // memory for Part
	gathered []byte
}

// Begin prepares all slots of a microbatch, apart from the values of its samples. The stages of a train step write to
// gradient, which has the length of the program's windows.
func (p *Pass) Begin(s *Step, index int, gradient []float32) {
	local := &s.local[s.plan.Microbatches[index].Variant]
	p.gradient, p.block = gradient, grow(p.block, local.bytes)
	p.slots = slices.Grow(p.slots[:0], len(local.shapes))[:len(local.shapes)]
	local.bind(p.slots, p.block)
	p.setMicrobatch(s, index)
	p.isFinished = append(p.isFinished[:0], make([]bool, len(p.slots))...)
	p.finished = p.finished[:0]
	for i, sum := range s.gradient {
		if local.offsets[sum.Part] == elsewhere {
			p.slots[sum.Part] = program.Tensor{Shape: local.shapes[sum.Part], Data: p.window(i)}
		}
	}
}

func (p *Pass) setMicrobatch(s *Step, index int) {
	p.step, p.microbatch = s, s.plan.Microbatches[index]
	putInt32(p.slots[s.plan.BatchTensors], p.microbatch.Offset)
}

// LoadSamples loads the microbatch from the values of each of its samples in turn.
func (p *Pass) LoadSamples(samples []float32) {
	s, first := p.step, 0
	for _, tensor := range p.slots[:s.plan.BatchTensors] {
		loadColumn(tensor, p.microbatch.Size, samples[first:], s.program.config.SampleLen)
		first += tensor.Len() / p.microbatch.Size
	}
}

// LoadTensors is like LoadSamples, given the whole batch with the shapes of Step.Batch.
func (p *Pass) LoadTensors(batch []program.Tensor) {
	p.LoadReading(func(dst []byte, tensor, offset int) {
		whole := batch[tensor].Data
		clear(dst[copy(dst, whole[min(offset, len(whole)):]):])
	})
}

// LoadReading is like LoadTensors, but needs only the microbatch. read fills dst from an offset in the bytes of a
// tensor, and with zeros after their end.
func (p *Pass) LoadReading(read func(dst []byte, tensor, offset int)) {
	first := p.microbatch.Offset
	if p.step.plan.IsPooled { // the batch is the microbatch
		first = 0
	}
	for i, part := range p.slots[:p.step.plan.BatchTensors] {
		read(part.Data, i, len(part.Data)/p.microbatch.Size*first)
	}
}

// window returns the memory of a window of the gradient.
func (p *Pass) window(i int) []byte {
	w := p.step.program.Windows[i]
	return tensors.Bytes(p.gradient[w.Lo:w.Hi])
}

// loadColumn fills a batch tensor of some samples from the starts of the rows of a matrix.
func loadColumn(tensor program.Tensor, samples int, matrix []float32, stride int) {
	width, rowBytes := tensor.Len()/samples, tensor.Bytes()/samples
	convert := func(dst, x, _, _ []byte) { copy(dst, x) }
	if tensor.Type != program.Float32 {
		convert = plain.Elementwise(program.Convert, program.Float32, tensor.Type)
	}
	for i := range samples {
		convert(tensor.Data[i*rowBytes:][:rowBytes], tensors.Bytes(matrix[i*stride:][:width]), nil, nil)
	}
}

// Compute runs a stage, whose shared values are prepared. The gradient is complete after the last stage. Windows that
// are final earlier go to ready, as in HandOver.
func (p *Pass) Compute(r *Runner, shared *Shared, stage int, ready Ready) error {
	s := p.step
	call := s.plan.Stages[stage].Compute[p.microbatch.Variant]
	r.final = func(output int) {
		p.finishSlot(call.Results[output].Index)
		p.HandOver(ready)
	}
	err := r.call(s.compute[stage][p.microbatch.Variant], call, shared.slots, p.slots)
	r.final = nil
	if err == nil && stage == len(s.Exchanges) && s.Kind == program.Train {
		p.finishGradient()
	}
	return err
}

// Part returns what the microbatch sends in the exchange after a stage. It is valid until the next call.
func (p *Pass) Part(stage int) (values []float64, gathered []byte) {
	exchange := p.step.plan.Stages[stage].Exchange
	p.values = p.values[:0]
	for _, sum := range exchange.Sums {
		for _, x := range program.Elements[float32](p.slots[sum.Part]) {
			p.values = append(p.values, float64(x))
		}
	}
	p.gathered = p.appendParts(p.gathered[:0], exchange.Gathers, p.step.Exchanges[stage].GatheredBytes)
	return p.values, p.gathered
}

// AppendTrailer appends the trailer of a complete microbatch: the parts of its sums, and then those of its gathers.
func (p *Pass) AppendTrailer(b []byte) []byte {
	end := len(b) + p.step.TrailerBytes
	b = p.appendParts(b, p.step.trailer.Sums, 0)
	return p.appendParts(b, p.step.trailer.Gathers, end)
}

// appendParts appends the parts of some transfers, and then zeros up to a length.
func (p *Pass) appendParts(b []byte, transfers []divide.Transfer, length int) []byte {
	for _, transfer := range transfers {
		b = append(b, p.slots[transfer.Part].Data...)
	}
	return append(b, make([]byte, max(0, length-len(b)))...)
}

// Bytes returns the memory that the pass has allocated.
func (p *Pass) Bytes() int { return 4 * len(p.block) }
