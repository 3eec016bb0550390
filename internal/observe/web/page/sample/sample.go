// Package sample generates deterministic synthetic runs and searches, to preview and test the live page. Most users don't need it.
package sample

import (
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// shape holds the parameters of a synthetic run.
type shape struct {
	name           string
	rate, momentum float64 // settings
	batch          int
	epochs, each   int // number of epochs, and of steps in each
	points         int // number of points of the curves
	done           float64
	floor, tempo   float64 // where the loss ends, and how fast it gets there
	overfit        float64
	failures       bool
}

// samples of a step, and seconds that it takes with one node.
const (
	batch    = 128
	stepTime = 0.046
)

// Digits is a run on handwritten digits that is still training. One of its four nodes was lost and rejoined.
func Digits() observe.Run {
	return digits().run(1)
}

func digits() shape {
	return shape{
		name: "mnist-cnn", rate: 0.001, momentum: 0.9, batch: batch, epochs: 20, each: 422, points: 2400, done: 0.64,
		floor: 0.021, tempo: 1, overfit: 0.011, failures: true,
	}
}

// Several are finished runs that differ in their settings.
func Several() []observe.Run {
	shapes := []shape{
		{name: "baseline", rate: 0.001, batch: 128, floor: 0.021, tempo: 1, overfit: 0.011},
		{name: "large batch", rate: 0.002, batch: 512, floor: 0.03, tempo: 0.62, overfit: 0.004},
		{name: "fast start", rate: 0.01, batch: 128, floor: 0.055, tempo: 2.4, overfit: 0.03},
		{name: "no augmentation", rate: 0.001, batch: 128, floor: 0.008, tempo: 1.2, overfit: 0.05},
	}
	var runs []observe.Run
	for i, s := range shapes {
		s.momentum, s.epochs, s.each, s.points, s.done, s.failures = 0.9, 20-2*i, 422, 1600, 1, i == 1
		runs = append(runs, s.run(uint64(i+10)))
	}
	return runs
}

// Many returns the given number of runs, each with the given number of points.
func Many(runs, points int) []observe.Run {
	all := make([]observe.Run, runs)
	for i := range all {
		r := rand.New(rand.NewPCG(uint64(i), 5))
		all[i] = shape{
			name: fmt.Sprintf("sweep-%03d", i), rate: 0.0005 * math.Exp(3*r.Float64()), momentum: 0.9, batch: 64 << r.IntN(4), epochs: 20, each: points / 20,
			points: points, done: 1, floor: 0.02 + 0.1*r.Float64(), tempo: 0.4 + 2*r.Float64(), overfit: 0.04 * r.Float64(),
		}.run(uint64(i))
	}
	return all
}

// run makes a run whose random parts follow from a seed.
func (s shape) run(seed uint64) observe.Run {
	r := rand.New(rand.NewPCG(seed, 2))
	total := s.epochs * s.each
	now := int(float64(total) * s.done)
	out := observe.Run{
		ID: fmt.Sprintf("run-%d", seed), Name: s.name, Job: "mnist-cnn", State: "training", Scalars: []string{"loss", "accuracy"},
		Legend: &legend.Legend{Set: "digits", Metrics: []legend.Metric{
			{Scalar: "loss", Name: "loss", Better: legend.Lower},
			{Scalar: "accuracy", Name: "accuracy", Better: legend.Higher},
		}},
		Classes: []string{"0", "1", "2", "3", "4", "5", "6", "7", "8", "9"}, Layers: layers(),
		Settings: map[string]any{
			"batch.global": s.batch, "optimizer": "adamw", "optimizer.learning_rate": s.rate, "optimizer.weight_decay": 0.0001, "epochs": s.epochs,
			"seed": 7, "augment.rotation_range": 10, "optimizer.beta_1": s.momentum, "optimizer.beta_2": 0.999, "clip_norm": 0,
		},
	}
	at := s.steps(&out, r, now)
	epoch := min(s.epochs, now/s.each+1)
	out.Progress = &observe.Progress{Epoch: epoch, Epochs: s.epochs, Step: uint64(now), Steps: uint64(total), At: at, World: 4}
	last := len(out.Steps.Rate) - 1
	out.Progress.Rate = out.Steps.Rate[last]
	if s.done < 1 {
		out.Progress.Left = float64(total-now) * float64(s.batch) / out.Progress.Rate
	} else {
		out.State = "finished"
		out.Result = &observe.Result{ModelSHA256: "9f2c61d07f5be36a1c04a6a1f0f4be0aee8e2db35d31c9b1ad6a0c9e13c74b52", BestEpoch: s.epochs - 2}
	}
	evaluate(&out, r)
	out.Nodes = nodes(r, out.Progress.Rate)
	return out
}

// loss is what a run has reached after a part of its epochs.
func (s shape) loss(epoch float64) float64 {
	x := epoch * s.tempo
	return s.floor + 2.28*math.Exp(-x*9) + 0.32*math.Exp(-x*0.9) + 0.09*math.Exp(-x*0.16)
}

// steps adds the curves up to step now, and returns the time then.
func (s shape) steps(out *observe.Run, r *rand.Rand, now int) (at float64) {
	total := s.epochs * s.each
	stride := max(1, total/s.points)
	lost, back := total*31/100, total*38/100
	steps, noise := &observe.Steps{}, 0.0
	for step := 1; step <= now; step++ {
		world := 4
		if s.failures && step >= lost && step < back {
			world = 3
		}
		took := stepTime * float64(s.batch) / batch / float64(world) * (1 + 0.06*r.NormFloat64())
		if s.failures && step == lost {
			took += 0.17
		}
		at += took
		epoch := float64(step) / float64(s.each)
		noise = 0.6*noise + 0.4*r.NormFloat64()
		if step%stride == 0 {
			steps.Step = append(steps.Step, uint64(step))
			steps.At = append(steps.At, at)
			steps.Loss = append(steps.Loss, train.Number(s.loss(epoch)*math.Exp(0.32*noise)))
			steps.Rate = append(steps.Rate, float64(s.batch)/took)
			steps.World = append(steps.World, world)
		}
		if step%s.each == 0 {
			out.Epochs = append(out.Epochs, s.epoch(step/s.each, step, at, r))
		}
		if s.failures {
			out.Events = append(out.Events, happened(step, at, lost, back, s.each)...)
		}
	}
	out.Steps = steps
	return at
}

func (s shape) epoch(number, step int, at float64, r *rand.Rand) observe.Epoch {
	x := float64(number)
	loss := s.loss(x-0.5) * (1 + 0.02*r.NormFloat64())
	val := (s.loss(x)*0.92 + 0.008 + s.overfit*x/20) * (1 + 0.045*r.NormFloat64())
	return observe.Epoch{
		Number: number, Step: uint64(step), At: at, LR: train.Number(s.rate * (1 + math.Cos(math.Pi*x/float64(s.epochs))) / 2),
		Values: map[string]train.Number{
			"loss": train.Number(loss), "accuracy": train.Number(1 - loss*0.31), "val_loss": train.Number(val), "val_accuracy": train.Number(1 - val*0.27),
		},
	}
}

// happened returns the events of a step.
func happened(step int, at float64, lost, back, each int) (all []observe.Event) {
	add := func(kind report.EventKind, node, text string) {
		all = append(all, observe.Event{ID: fmt.Sprintf("%s-%d", kind, step), At: at, Step: uint64(step), Kind: string(kind), Node: node, Text: text})
	}
	switch step {
	case 1:
		add(report.EventView, "", "generation 1: 4 nodes (node-1, node-2, node-3, node-4) start with step 0")
	case lost:
		add(report.EventLost, "node-3", fmt.Sprintf("node-3 lost at step %d: stream reset after 107ms of silence; 3 nodes (node-1, node-2, node-4) continue with step %d after 36 ms", step, step))
	case back - 40:
		add(report.EventCaughtUp, "node-3", fmt.Sprintf("node-3: caught up at step %d (215 log entries from node-1, node-4)", step))
	case back:
		add(report.EventJoined, "node-3", fmt.Sprintf("node-3 joined at step %d; 4 nodes (node-1, node-2, node-4, node-3) continue with step %d after 41 ms", step, step))
	}
	if step%(2*each) == 0 {
		add(report.EventCheckpoint, "node-1", fmt.Sprintf("runs/mnist-cnn/checkpoints/%08d", step))
	}
	return all
}

func nodes(r *rand.Rand, rate float64) (all []observe.Node) {
	for i, share := range []float64{0.31, 0.28, 0.16, 0.25} {
		role := "worker"
		if i == 0 {
			role = "coordinator"
		}
		compute := 7.2 + r.Float64()
		all = append(all, observe.Node{
			Name: fmt.Sprintf("node-%d", i+1), Role: role, State: "training", Rank: i, Speed: rate * share, Share: share, Self: i == 0,
			Phases: &train.PhaseMillis{Data: 0.2 + 0.9*float64(i%3), Compute: compute, Reduce: 11 - compute, Update: 0.5},
		})
	}
	return all
}

func layers() []observe.Layer {
	return []observe.Layer{
		{Name: "conv2d", Kind: "conv2d", Shape: []int{28, 28, 32}, Parameters: 320},
		{Name: "relu", Kind: "relu", Shape: []int{28, 28, 32}},
		{Name: "max_pool2d", Kind: "max_pool2d", Shape: []int{14, 14, 32}},
		{Name: "conv2d_2", Kind: "conv2d", Shape: []int{14, 14, 64}, Parameters: 18496},
		{Name: "relu_2", Kind: "relu", Shape: []int{14, 14, 64}},
		{Name: "max_pool2d_2", Kind: "max_pool2d", Shape: []int{7, 7, 64}},
		{Name: "flatten", Kind: "flatten", Shape: []int{3136}},
		{Name: "dense", Kind: "dense", Shape: []int{128}, Parameters: 401536},
		{Name: "dropout", Kind: "dropout", Shape: []int{128}},
		{Name: "dense_2", Kind: "dense", Shape: []int{10}, Parameters: 1290},
	}
}
