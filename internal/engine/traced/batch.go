package traced

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// The tensors of a batch may have any shapes, such as those of the nodes, the edges and the targets of some graphs. So
// that each microbatch has a part of each tensor, a step sees a tensor of another length than the batch size as one row
// for each sample, padded with zeros, and restores its shape first. If the length is a multiple of the batch size,
// package divide follows that reshape. Otherwise it gathers the tensor.

// rowsOf returns the shape in which microbatches share a batch tensor.
func rowsOf(s program.Shape, samples int) program.Shape {
	if s.Rank() > 0 && s.Dims[0] == samples {
		return s
	}
	return s.Type.Of(samples, max(1, (s.Len()+samples-1)/samples))
}

// takingRows returns a function like f, whose inputs after the first states have the shapes of rowsOf.
func takingRows(f *program.Function, states, samples int) *program.Function {
	g := &program.Function{Inputs: slices.Clone(f.Inputs)}
	add := func(op program.Op, arg program.Value, result program.Shape) program.Value {
		op.Args, op.Results, op.Origin = []program.Value{arg}, []program.Shape{result}, "the batch"
		g.Ops = append(g.Ops, op)
		return program.Value(len(g.Inputs) + len(g.Ops) - 1)
	}
	reshape := program.Op{Code: program.Reshape}
	inputs := make([]program.Value, len(f.Inputs)) // the value of g that stands for each input of f
	for i, shape := range f.Inputs {
		inputs[i] = program.Value(i)
		rows := rowsOf(shape, samples)
		if i < states || rows.Equal(shape) {
			continue
		}
		g.Inputs[i] = rows
		if rows.Len() > shape.Len() {
			unpad := program.Op{Code: program.Slice, Ranges: []program.Range{{Limit: shape.Len(), Stride: 1}}}
			inputs[i] = add(reshape, inputs[i], shape.Type.Of(rows.Len()))
			inputs[i] = add(unpad, inputs[i], shape.Type.Of(shape.Len()))
		}
		inputs[i] = add(reshape, inputs[i], shape)
	}
	added := len(g.Ops)
	if added == 0 {
		return f
	}

	renumbered := func(values []program.Value) []program.Value {
		values = slices.Clone(values)
		for i, v := range values {
			if int(v) < len(inputs) {
				values[i] = inputs[v]
			} else {
				values[i] += program.Value(added)
			}
		}
		return values
	}
	for _, op := range f.Ops {
		op.Args = renumbered(op.Args)
		g.Ops = append(g.Ops, op)
	}
	g.Outputs = renumbered(f.Outputs)
	return g
}

// CheckTensors returns an error unless the step takes a batch of some tensors.
func (s *Step) CheckTensors(batch []program.Shape) error {
	if !slices.EqualFunc(batch, s.Batch, program.Shape.Equal) {
		return s.failure(fmt.Errorf("it takes the tensors %v, but the batch has %v", s.Batch, batch))
	}
	return nil
}

// CheckSamples returns an error unless the step can read its batch from the samples of the job's dataset. It may ignore
// their last values, such as weights that only training has.
func (s *Step) CheckSamples() error {
	var values int64
	for _, shape := range s.Batch {
		values += int64(rowsOf(shape, s.BatchSize).Len() / s.BatchSize)
	}
	if has := s.program.config.SampleLen; values > int64(has) {
		return s.failure(fmt.Errorf("it takes samples of %d values, but those of the data have %d", values, has))
	}
	return nil
}
