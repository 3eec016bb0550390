package fast

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// A transfer copies a view into a part of a tensor. Workspace.shift is added to its positions.
type transfer struct {
	to, from *tensor
	mover    *mover
	len      int
}

// A shift is the part of a transfer's positions that is known only in a run.
type shift struct{ to, from int }

// transferUnit is the number of elements in an item of a transfer.
const transferUnit = 1 << 12

func newTransfer(to, from view) *transfer {
	return &transfer{to.of, from.of, newMover(to.of.typ, to.layout, from.layout), from.Len()}
}

func (t *transfer) run(w *Workspace, s shift) {
	w.shift = s
	w.share(t, ceilDiv(t.len, transferUnit), kernel.PassCost(min(t.len, transferUnit)))
}

func (t *transfer) compute(w *Workspace, _ *kernel.Scratch, lo, hi int) {
	t.mover.move(w.bytes(t.to), w.shift.to, w.bytes(t.from), w.shift.from, lo*transferUnit, min(hi*transferUnit, t.len))
}

// isInPlace reports whether the destination, a whole tensor, has taken the memory of the source.
func (t *transfer) isInPlace() bool { return t.to.home == t.from.home && t.to.offset == t.from.offset }

func (t *transfer) runUnlessInPlace(w *Workspace) {
	if !t.isInPlace() {
		t.run(w, shift{})
	}
}

// An assembly fills a tensor with transfers. Later ones overwrite earlier ones.
type assembly []*transfer

func (a assembly) run(w *Workspace) error {
	for _, t := range a {
		t.run(w, shift{})
	}
	return nil
}

// A piece is an array, and its place in a larger one.
type piece struct {
	view
	place layout
}

// assemble returns the array that consists of the pieces.
func (g *graph) assemble(shape program.Shape, pieces []piece) view {
	result := g.newTensor(shape.Type, shape.Len())
	var transfers assembly
	var args []view
	for _, p := range pieces {
		if p.Len() > 0 {
			transfers = append(transfers, newTransfer(view{result, p.place}, p.view))
			args = append(args, p.view)
		}
	}
	g.addTask(transfers, result, args...)
	return result.as(shape.Dims...)
}

func (g *graph) concatenate(shape program.Shape, axis int, parts []view) view {
	if len(parts) == 1 {
		return parts[0]
	}
	all, at := strided.RowMajor(shape.Dims...), 0
	pieces := make([]piece, len(parts))
	for i, part := range parts {
		pieces[i] = piece{part, all.Sliced(axis, at, part.Dims[axis], 1)}
		at += part.Dims[axis]
	}
	return g.assemble(shape, pieces)
}

// pad returns x, which is not empty, with the scalar fill around and between its elements.
func (g *graph) pad(x, fill view, padding []program.Padding) view {
	dims := make([]int, len(padding))
	for axis, p := range padding {
		dims[axis] = p.Low + (x.Dims[axis]-1)*(p.Interior+1) + 1 + p.High
	}
	all := strided.RowMajor(dims...)
	place := all
	for axis, p := range padding {
		step := p.Interior + 1
		first := ceilDiv(max(-p.Low, 0), step)
		count := x.Dims[axis] - first - ceilDiv(max(-p.High, 0), step)
		if count <= 0 {
			return fill.repeated(dims)
		}
		x = x.with(x.Sliced(axis, first, count, 1))
		place = place.Sliced(axis, p.Low+first*step, count, step)
	}
	if x.Len() == all.Len() {
		return x
	}
	var pieces []piece
	for _, border := range borders(all, place) {
		pieces = append(pieces, piece{fill.repeated(border.Dims), border})
	}
	return g.assemble(x.of.typ.Of(dims...), append(pieces, piece{x, place}))
}

// borders returns parts of a row-major array that cover all of it outside a slice.
func borders(all, slice layout) (parts []layout) {
	const leastRun = 16 // elements of a part in a row; shorter ones are slower than covering the slice too
	rest := all
	for axis, dim := range all.Dims {
		first, count := slice.Offset/all.Strides[axis]%dim, slice.Dims[axis]
		if count == dim {
			continue
		}
		if slice.Strides[axis] != all.Strides[axis] || all.Strides[axis] < leastRun {
			return append(parts, rest)
		}
		parts = append(parts, rest.Sliced(axis, 0, first, 1), rest.Sliced(axis, first+count, dim-first-count, 1))
		rest = rest.Sliced(axis, first, count, 1)
	}
	return parts
}

// starts are the scalar operands that say where a part of an array begins.
type starts struct {
	values  []view
	limits  []int // the greatest start along each axis
	strides []int // of the array
}

func newStarts(values []view, array layout, part []int) starts {
	limits := make([]int, len(values))
	for axis := range limits {
		limits[axis] = array.Dims[axis] - part[axis]
	}
	return starts{values, limits, array.Strides}
}

// position returns the distance of the part from the beginning of the array.
func (s *starts) position(w *Workspace) int {
	at := 0
	for axis, v := range s.values {
		if limit := s.limits[axis]; limit > 0 {
			at += min(max(w.index(v.of, v.Offset), 0), limit) * s.strides[axis]
		}
	}
	return at
}

type dynamicSlice struct {
	part   *transfer
	starts starts
}

func (g *graph) dynamicSlice(shape program.Shape, args []view) view {
	x, result := args[0], g.newTensor(shape.Type, shape.Len()).as(shape.Dims...)
	part := x.with(layout{Dims: shape.Dims, Strides: x.Strides, Offset: x.Offset})
	g.addTask(&dynamicSlice{newTransfer(result, part), newStarts(args[1:], x.layout, shape.Dims)}, result.of, args...)
	return result
}

func (d *dynamicSlice) run(w *Workspace) error {
	d.part.run(w, shift{from: d.starts.position(w)})
	return nil
}

type dynamicUpdate struct {
	all, part *transfer
	starts    starts
}

func (g *graph) dynamicUpdate(args []view) view {
	x, part := args[0], args[1]
	if part.Len() == x.Len() {
		return part
	}
	result := g.newTensor(x.of.typ, x.Len()).as(x.Dims...)
	place := result.with(layout{Dims: part.Dims, Strides: result.Strides})
	at := newStarts(args[2:], result.layout, part.Dims)
	task := &dynamicUpdate{newTransfer(result, x), newTransfer(place, part), at}
	g.addTask(task, result.of, args...).mayOverwrite(result.of, x)
	return result
}

func (d *dynamicUpdate) run(w *Workspace) error {
	d.all.runUnlessInPlace(w)
	d.part.run(w, shift{to: d.starts.position(w)})
	return nil
}
