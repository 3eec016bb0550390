package fast

import (
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// A fallback is an operation that package plain computes, on one thread.
type fallback struct {
	op       program.Op
	operands []view // contiguous; the arguments and then the results
	scratch  *tensor
}

// newResults returns new tensors of the given shapes, also as views.
func (g *graph) newResults(shapes []program.Shape) (views []view, tensors []*tensor) {
	for _, shape := range shapes {
		t := g.newTensor(shape.Type, shape.Len())
		views, tensors = append(views, t.as(shape.Dims...)), append(tensors, t)
	}
	return views, tensors
}

func (g *graph) fallback(op *program.Op, args []view) []view {
	dense, shapes := make([]view, len(args)), make([]program.Shape, len(args))
	for i, arg := range args {
		dense[i], shapes[i] = g.dense(arg), arg.shape()
	}
	results, tensors := g.newResults(op.Results)
	task := &fallback{*op, append(dense, results...), g.newTensor(program.Uint8, plain.ScratchBytes(op, shapes))}
	g.add(&node{task: task, args: dense, results: append(tensors, task.scratch)})
	g.maxOperands = max(g.maxOperands, len(task.operands))
	return results
}

func (f *fallback) run(w *Workspace) error {
	tensors := w.tensors[:len(f.operands)]
	for i, v := range f.operands {
		shape := v.shape()
		tensors[i] = program.Tensor{Shape: shape, Data: w.bytes(v.of)[v.Offset*shape.Type.Size():][:shape.Bytes()]}
	}
	args := len(tensors) - len(f.op.Results)
	return plain.Apply(&f.op, tensors[:args], tensors[args:], w.bytes(f.scratch), w.stop)
}
