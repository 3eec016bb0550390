package testjobs

import (
	"github.com/dlnode/dlnode/internal/compute/program"
)

// The variables of a [Traced] job, in their order.
const (
	kernelVariable = iota
	movingMeanVariable
	velocityVariable
	rateVariable
	iterationsVariable
	seedVariable
	totalVariable
	countVariable
	tracedVariables
)

// Variables describes the state of the program.
func (tr Traced) Variables() []program.Variable {
	kernel, scalar := program.Float32.Of(tr.features(), fedClasses), program.Float32.Of()
	all := []program.Variable{
		kernelVariable:     {Name: "trainable/0", Shape: kernel, Role: program.Trainable},
		movingMeanVariable: {Name: "weight/0", Shape: program.Float32.Of(tr.features()), Role: program.Weight},
		velocityVariable:   {Name: "optimizer/0", Shape: kernel, Role: program.Optimizer},
		rateVariable:       {Name: "optimizer/1", Shape: scalar, Role: program.Optimizer, IsLearningRate: true},
		iterationsVariable: {Name: "optimizer/2", Shape: program.Int64.Of(), Role: program.Optimizer},
		seedVariable:       {Name: "seed/0", Shape: program.Uint64.Of(3), Role: program.Seed},
		totalVariable:      {Name: "metric/0", Shape: scalar, Role: program.Metric},
		countVariable:      {Name: "metric/1", Shape: program.Int32.Of(), Role: program.Metric},
	}
	if tr.Storage != "" {
		for _, i := range []int{kernelVariable, movingMeanVariable, velocityVariable} {
			all[i].Storage = tr.Storage
		}
		for _, i := range []int{iterationsVariable, seedVariable, countVariable} {
			all[i].Storage = program.Packed
		}
	}
	return all
}

// Step returns a step of the program: a linear classifier with a squared error, noise and momentum. Its logs are the
// mean loss so far, and the largest error of each class in the batch. The sum of each further vector of the batch is
// added to all features.
func (tr Traced) Step(kind program.Kind, samples int, further ...program.Shape) program.Step {
	b := &stepBuilder{}
	state := make([]program.Value, tracedVariables)
	for i, v := range tr.Variables() {
		state[i] = b.Input(v.Shape)
	}
	x, labels := b.Input(program.Float32.Of(samples, tr.features())), b.Input(program.Int32.Of(samples))
	var shifts []program.Value
	for _, shape := range further {
		shifts = append(shifts, b.Input(shape))
	}
	for _, shift := range shifts {
		sum := b.Convert(b.Reduce(program.Add, shift, 0), program.Float32)
		x = b.Apply(program.Add, x, b.Broadcast(sum, b.Shape(x).Dims))
	}

	x = b.noisy(x, state[seedVariable])
	state[seedVariable] = b.plus(state[seedVariable], 1)
	if tr.Coupled {
		var mean program.Value
		x, mean = b.centered(x)
		if kind == program.Train {
			state[movingMeanVariable] = b.times(b.Apply(program.Add, state[movingMeanVariable], mean), 0.5)
		}
	}
	errors := b.Apply(program.Subtract, b.product(x, state[kernelVariable], 1), b.oneHot(labels))
	squares := b.Apply(program.Multiply, errors, errors)
	state[totalVariable] = b.Apply(program.Add, state[totalVariable], b.Reduce(program.Add, squares, 0, 1))
	state[countVariable] = b.plus(state[countVariable], float64(samples))
	loss := b.Apply(program.Divide, state[totalVariable], b.Convert(state[countVariable], program.Float32))

	var pooled []program.Value
	if kind == program.Train {
		if tr.Spike != 0 {
			errors = b.spiked(errors, state[iterationsVariable], tr.Spike)
		}
		gradient := b.times(b.product(x, errors, 0), 1/float64(samples*tr.features()*max(1, tr.Pooled)))
		if tr.Pooled > 0 {
			pooled = append(pooled, gradient)
		}
		if tr.Pooled > 0 && tr.Coupled { // as in a GAN, a second gradient is taken at the result of the first
			ahead := b.Apply(program.Subtract, state[kernelVariable], b.times(gradient, 0.125))
			errors = b.Apply(program.Subtract, b.product(x, ahead, 1), b.oneHot(labels))
			gradient = b.times(b.product(x, errors, 0), 1/float64(samples*tr.features()*tr.Pooled))
			pooled = append(pooled, gradient)
		}
		if tr.Spike != 0 {
			gradient = b.clipped(gradient, 0.125)
		}
		velocity := b.Apply(program.Add, b.times(state[velocityVariable], 0.5), gradient)
		change := b.Apply(program.Multiply, velocity, b.Broadcast(state[rateVariable], b.Shape(velocity).Dims))
		state[velocityVariable] = velocity
		state[kernelVariable] = b.Apply(program.Subtract, state[kernelVariable], change)
		state[iterationsVariable] = b.plus(state[iterationsVariable], 1)
	}
	f, err := b.Function(append(state, loss, b.Reduce(program.Maximum, squares, 0))...)
	if err != nil {
		panic("testjobs: " + err.Error())
	}
	return program.Step{Kind: kind, BatchSize: samples, Logs: []string{"loss", "largest"}, Pooled: pooled, Function: f}
}

type stepBuilder struct{ program.Builder }

func (b *stepBuilder) plus(x program.Value, term float64) program.Value {
	return b.Apply(program.Add, x, b.Full(b.Shape(x), term))
}

func (b *stepBuilder) times(x program.Value, factor float64) program.Value {
	return b.Apply(program.Multiply, x, b.Full(b.Shape(x), factor))
}

// product contracts an axis of the matrix x with the first axis of the matrix y.
func (b *stepBuilder) product(x, y program.Value, axis int) program.Value {
	axes := &program.DotAxes{LeftSum: []int{axis}, RightSum: []int{0}}
	return b.Op(program.Op{Code: program.Dot, Args: []program.Value{x, y}, Dot: axes})
}

// spiked multiplies x by a factor in the second of every five iterations.
func (b *stepBuilder) spiked(x, iterations program.Value, factor float64) program.Value {
	phase := b.Apply(program.Remainder, iterations, b.Scalar(program.Int64, 5))
	isSpike := b.Apply(program.Equal, phase, b.Scalar(program.Int64, 1))
	return b.Apply(program.Select, b.Broadcast(isSpike, b.Shape(x).Dims), b.times(x, factor), x)
}

// clipped limits the magnitude of each element.
func (b *stepBuilder) clipped(x program.Value, limit float64) program.Value {
	x = b.Apply(program.Minimum, x, b.Full(b.Shape(x), limit))
	return b.Apply(program.Maximum, x, b.Full(b.Shape(x), -limit))
}

// noisy adds uniform noise of up to 1/8.
func (b *stepBuilder) noisy(x, seed program.Value) program.Value {
	dims := b.Shape(x).Dims
	random := program.Op{Code: program.Random, Args: []program.Value{seed}, Sizes: dims}
	random.Results = []program.Shape{program.Uint32.Of(dims...)}
	return b.Apply(program.Add, x, b.times(b.Convert(b.Op(random), program.Float32), 0x1p-35))
}

// centered subtracts the mean of the batch, which it also returns, and then a part of the maximum. The first needs a
// sum of all microbatches, and the second a gather.
func (b *stepBuilder) centered(x program.Value) (centered, mean program.Value) {
	dims := b.Shape(x).Dims
	mean = b.times(b.Reduce(program.Add, x, 0), 1/float64(dims[0]))
	largest := b.Reduce(program.Maximum, b.Slice(x, 1, 0, 1), 0, 1)
	x = b.Apply(program.Subtract, x, b.Broadcast(mean, dims, 1))
	spread := b.Reduce(program.Add, b.Apply(program.Multiply, x, x), 0, 1)
	shift := b.Apply(program.Add, b.times(largest, 0.25), b.times(spread, 0.1/float64(dims[0]*dims[1])))
	return b.Apply(program.Subtract, x, b.Broadcast(shift, dims)), mean
}

func (b *stepBuilder) oneHot(labels program.Value) program.Value {
	shape := program.Int32.Of(b.Shape(labels).Dims[0], fedClasses)
	return b.Convert(b.Apply(program.Equal, b.Broadcast(labels, shape.Dims, 0), b.Iota(shape, 1)), program.Float32)
}
