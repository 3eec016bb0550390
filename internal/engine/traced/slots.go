package traced

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// A layout places some slots in a block of memory.
type layout struct {
	shapes  []program.Shape
	offsets []int64 // by slot; elsewhere if it is not in the block
	bytes   int64
}

const elsewhere = -1

func newLayout(shapes []program.Shape) layout {
	return layout{shapes: shapes, offsets: slices.Repeat([]int64{elsewhere}, len(shapes))}
}

// size returns the bytes that a slot takes. Each begins a cache line.
func (l *layout) size(slot int) int64 {
	const cacheLine = 64
	return (int64(l.shapes[slot].Bytes()) + cacheLine - 1) / cacheLine * cacheLine
}

// place puts a slot at the end of the block, unless it is in the block.
func (l *layout) place(slot int) {
	if l.offsets[slot] == elsewhere {
		l.offsets[slot] = l.bytes
		l.bytes += l.size(slot)
	}
}

// bind sets the slots that lie in a block, which may be only the beginning of the whole one.
func (l *layout) bind(slots []program.Tensor, block []float32) {
	memory := tensors.Bytes(block)
	for slot, offset := range l.offsets {
		if shape := l.shapes[slot]; offset != elsewhere && offset+int64(shape.Bytes()) <= int64(len(memory)) {
			slots[slot] = program.Tensor{Shape: shape, Data: memory[offset:][:shape.Bytes()]}
		}
	}
}

// grow returns a block of at least some bytes. That is the given one, if it is large enough.
func grow(block []float32, bytes int64) []float32 {
	if int64(len(block)) >= bytes/4 {
		return block
	}
	pages.Release(block)
	return pages.Float32s(int(bytes / 4))
}

// placeShared places the shared slots that stages and exchanges write. Those that the update reads come first.
func (s *Step) placeShared() {
	s.shared = newLayout(s.plan.Shared)
	isWritten := make([]bool, len(s.plan.Shared))
	for i, stage := range s.plan.Stages {
		for _, slot := range stage.Prepare.Results {
			isWritten[slot.Index] = true
		}
		for _, transfer := range slices.Concat(stage.Exchange.Sums, stage.Exchange.Gathers) {
			isWritten[transfer.Whole] = i < len(s.Exchanges)
		}
	}
	for _, slot := range s.plan.Update.Args {
		if isWritten[slot.Index] {
			s.shared.place(slot.Index)
		}
	}
	s.carried = int(s.shared.bytes)
	for slot := range isWritten {
		if isWritten[slot] {
			s.shared.place(slot)
		}
	}
}

// placeLocal places the slots of each variant of microbatches, except those that lie in the gradient. A slot takes the
// place of a dead one of the same size.
func (s *Step) placeLocal() {
	inputs := s.plan.BatchTensors + 1
	isInGradient := map[int]bool{}
	for _, sum := range s.gradient {
		isInGradient[sum.Part] = sum.Part >= inputs
	}
	for variant, shapes := range s.plan.Local {
		l := newLayout(shapes)
		for slot := range inputs {
			l.place(slot)
		}
		free := map[int64][]int64{} // offsets, by size
		for _, stage := range s.plan.Stages {
			for _, result := range stage.Compute[variant].Results {
				slot, size := result.Index, l.size(result.Index)
				switch n := len(free[size]); {
				case isInGradient[slot]:
				case n > 0:
					l.offsets[slot], free[size] = free[size][n-1], free[size][:n-1]
				default:
					l.place(slot)
				}
			}
			for _, slot := range stage.Dead {
				if l.offsets[slot] != elsewhere {
					free[l.size(slot)] = append(free[l.size(slot)], l.offsets[slot])
				}
			}
		}
		s.local = append(s.local, l)
	}
}

// operands appends the tensors in some slots to a list.
func operands(list []program.Tensor, slots []divide.Slot, shared, local []program.Tensor) []program.Tensor {
	for _, slot := range slots {
		if slot.IsLocal {
			list = append(list, local[slot.Index])
		} else {
			list = append(list, shared[slot.Index])
		}
	}
	return list
}

// unpackSums rounds the concatenated totals of some sums, and writes them to their shared slots.
func unpackSums(shared []program.Tensor, sums []divide.Transfer, totals []float64) {
	for _, sum := range sums {
		whole := program.Elements[float32](shared[sum.Whole])
		for i := range whole {
			whole[i] = float32(totals[i])
		}
		shared[sum.Whole].CanonicalizeNaNs()
		totals = totals[len(whole):]
	}
}

// unpackGathers writes what the microbatches have sent for some gathers to their shared slots, which are zero. The part
// of a microbatch may be nil, and the last ones may be absent.
func (s *Step) unpackGathers(shared []program.Tensor, gathers []divide.Transfer, parts [][]byte) {
	written := make([]int, len(gathers))
	for i, part := range parts {
		microbatch := s.plan.Microbatches[i]
		for k, gather := range gathers {
			shape := s.plan.Local[microbatch.Variant][gather.Part]
			if part != nil {
				piece := shared[gather.Whole].Data[written[k]:][:shape.Bytes()]
				part = part[copy(piece, part):]
			}
			written[k] += shape.Bytes()
		}
	}
}
