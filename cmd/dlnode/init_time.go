package main

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/dlnode/dlnode/cmd/dlnode/internal/draft"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/sys/cputime"
	"github.com/dlnode/dlnode/job"
)

const (
	measuredFor  = 300 * time.Millisecond // steps are measured
	undisturbed  = 3 * time.Millisecond   // a step may take for which a busy system lets a program run
	patienceFor  = 15 * time.Minute       // of a user who trains for the first time
	smallestSide = 64                     // pixels, to which photos are resized if more would take too long
	sideStep     = 32
)

// timedJob returns the text of a job that says how long training takes on this machine.
func timedJob(ctx context.Context, d draft.Data) (string, error) {
	took, err := trainingTime(ctx, d)
	if err != nil {
		return "", fmt.Errorf("%w\nThis is a bug in dlnode init, please report it", err)
	}
	d.Takes = roundedUp(took)
	return draft.Job(d), nil
}

// trainingTime measures some steps of the job for the data, and returns how long all epochs take on this machine while no
// other program is busy.
func trainingTime(ctx context.Context, d draft.Data) (time.Duration, error) {
	j, err := job.Parse("the new job", []byte(draft.Job(d)))
	if err != nil {
		return 0, err
	}
	held := 0.
	if j.Validation != nil {
		held = j.Validation.Split * float64(d.Samples)
	}
	steps := math.Ceil((float64(d.Samples) - held) / float64(j.Batch.Global))
	if j.StepsPerEpoch > 0 {
		steps = float64(j.StepsPerEpoch)
	}
	steps += held / float64(j.Batch.Global) / 3 // which have no backward pass
	steps *= float64(j.Epochs)

	j.Validation, j.EarlyStopping = nil, nil
	batch, err := anyBatch(d.Info, j.Batch.Global)
	if err != nil {
		return 0, err
	}
	t, err := step.NewTask(j, batch, nil)
	if err != nil {
		return 0, err
	}
	threads := supervise.Processors()
	r, err := step.NewRecomputer(t, nil, threads)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	took, err := stepTime(ctx, r, threads)
	return time.Duration(steps * float64(took)), err
}

// stepTime returns how long a step takes while no other program is busy: the time of the fastest, or for long steps, all of
// which wait for a processor now and then, their mean CPU time on each thread.
func stepTime(ctx context.Context, r *step.Solo, threads int) (time.Duration, error) {
	fastest := time.Duration(math.MaxInt64)
	start, used := time.Now(), cputime.Used()
	steps := 0
	for !r.Done() && (steps < 2 || time.Since(start) < measuredFor) {
		began := time.Now()
		change, err := r.Compute(ctx)
		if err != nil {
			return 0, err
		}
		r.Commit()
		if change.Kind == step.Update { // and not the end of an epoch
			steps++
			fastest = min(fastest, time.Since(began))
		}
	}
	if used = cputime.Used() - used; fastest > undisturbed && used > 0 {
		fastest = min(fastest, used/time.Duration(steps*threads))
	}
	return fastest, nil
}

// anyBatch returns samples of the given shape. Their values are possible ones whatever they stand for: numbers, pixels or
// words.
func anyBatch(info dataset.Info, n int) (dataset.Dataset, error) {
	x, y := make([]float32, n*info.InputLen()), make([]float32, n*info.Target)
	for i := range x {
		x[i] = float32(i % 2)
	}
	for i := range y {
		y[i] = float32(i % 2)
	}
	return dataset.NewMemory(info, nil, x, y)
}

// fitPhotos sets the size of photos: the largest for which training doesn't try the user's patience.
func fitPhotos(ctx context.Context, g *dataset.Guess) error {
	var size []int
	var color string
	switch s := g.Spec.(type) {
	case *dataset.ImageFolder:
		size, color = s.Size, s.Color
	case *dataset.CSV: // whose other columns take no time worth mentioning
		size, color = s.Size, s.Color
	}
	if g.Photos == 0 {
		return nil
	}
	largest := size[0]
	size[0], size[1] = smallestSide, smallestSide
	channels := 3
	if color == "gray" {
		channels = 1
	}
	spec := &dataset.ImageFolder{Folder: dataset.Folder{Path: "photos", OnBroken: "fail"}, Size: size, Color: color}
	took, err := trainingTime(ctx, draft.Data{
		Name: "photos", Spec: spec, Samples: g.Photos,
		Info: dataset.Info{Name: "photos", Input: []int{smallestSide, smallestSide, channels}, Target: 1, Classes: 2},
	})
	if err != nil {
		return err
	}
	for side := largest; side > smallestSide; side -= sideStep {
		if pixels := side * side / (smallestSide * smallestSide); took*time.Duration(pixels) <= patienceFor {
			size[0], size[1] = side, side
			break
		}
	}
	return nil
}

// roundedUp writes a time as people say it.
func roundedUp(t time.Duration) string {
	switch {
	case t < time.Minute:
		return "a minute"
	case t < 90*time.Minute:
		return fmt.Sprintf("%.0f minutes", math.Ceil(t.Minutes()))
	}
	return fmt.Sprintf("%.0f hours", math.Ceil(t.Hours()))
}
