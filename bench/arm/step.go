package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/examples"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// shapes describe the data of the examples that are counted, by their names.
var shapes = []dataset.Info{
	{Name: "mnist-cnn", Input: []int{28, 28}, Target: 1, Classes: 10},
	{Name: "shakespeare", Input: []int{64}, Target: 64, Classes: 65, Sequence: true},
}

// exampleJob returns the job of an example, with steps of one microbatch of at most so many samples.
func exampleJob(name string, samples int) (*job.Job, error) {
	all := examples.All()
	i := slices.IndexFunc(all, func(e examples.Example) bool { return e.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("there is no example %q", name)
	}
	j, err := job.Parse(name, all[i].Text)
	if err != nil {
		return nil, err
	}
	samples = min(samples, j.Batch.Microbatch)
	j.Batch, j.Validation, j.EarlyStopping = job.Batch{Global: samples, Microbatch: samples}, nil, nil
	return j, nil
}

// trainStep trains an example on random data with one thread, and calls boundary before and after its second step.
func trainStep(name string, samples int) error {
	j, err := exampleJob(name, samples)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(shapes, func(s dataset.Info) bool { return s.Name == name })
	if i < 0 {
		return fmt.Errorf("the shape of the data of %s is not known", name)
	}
	data, err := randomData(shapes[i], 8*j.Batch.Global)
	if err != nil {
		return err
	}
	task, err := train.NewTask(j, &watch{Dataset: data, batch: j.Batch.Global}, nil)
	if err != nil {
		return err
	}
	if _, err = train.Fit(context.Background(), task, 1, nil); errors.Is(err, errCounted) {
		return nil
	}
	return errors.Join(errors.New("training ended before the counted step"), err)
}

func randomData(info dataset.Info, samples int) (dataset.Dataset, error) {
	r := rand.New(rand.NewPCG(1, 2))
	x, y := make([]float32, samples*info.InputLen()), make([]float32, samples*info.Target)
	for i := range x {
		if x[i] = r.Float32(); info.Sequence {
			x[i] = float32(r.IntN(info.Classes))
		}
	}
	for i := range y {
		y[i] = float32(r.IntN(info.Classes))
	}
	return dataset.NewMemory(info, nil, x, y)
}

var errCounted = errors.New("the step is counted")

// watch finds the beginnings of steps by counting reads. The first step reads its samples twice, since its first attempt finds the
// exponents of the sums.
type watch struct {
	dataset.Dataset
	batch, reads int
}

// ReadsFrom lets training treat the samples as it would without the watch.
func (w *watch) ReadsFrom() dataset.Dataset { return w.Dataset }

func (w *watch) Read(i int, x, y []float32) (uint64, error) {
	w.reads++
	switch w.reads - 1 {
	case 2 * w.batch:
		boundary()
	case 3 * w.batch:
		boundary()
		return 0, errCounted
	}
	return w.Dataset.Read(i, x, y)
}

// boundary is found by its name: see plugin/count.c.
//
//go:noinline
func boundary() {}
