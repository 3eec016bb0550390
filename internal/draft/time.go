package draft

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
)

// A Timer estimates how long training takes on this machine. The time affects only a comment, since the job must not
// depend on this machine.
type Timer struct {
	Threads int
	Trial   time.Duration // how long it trains to measure a step

	// Tests replace this machine.
	clock    func() time.Time // nil is time.Now
	shortage error            // stands for the result of step.Task.CheckMemory
}

func (m Timer) now() time.Time {
	if m.clock == nil {
		return time.Now()
	}
	return m.clock()
}

const undisturbed = 3 * time.Millisecond // a step this short is rarely preempted, even on a busy system

// timedJob returns the text of a job that says how long training takes on this machine. If this machine cannot hold the
// job, the user gets a note instead, since the job may be meant for other machines.
func (r Request) timedJob(ctx context.Context, d subject) (string, error) {
	var shortage *memlimit.Error
	switch took, err := r.Timer.trainingTime(ctx, d); {
	case errors.As(err, &shortage):
		r.Notify("This machine cannot train the job: " + shortage.Error())
	case err != nil:
		return "", fmt.Errorf("%w\nThis is a bug in dlnode init, please report it", err)
	default:
		d.Takes = RoundedUp(took)
	}
	return fromScratch(d).String(), nil
}

// trainingTime measures a few steps of the job for the data, and returns the time of all epochs on this machine when it is
// otherwise idle.
func (m Timer) trainingTime(ctx context.Context, d subject) (time.Duration, error) {
	text, err := d.Settings.Apply(fromScratch(d).String())
	if err != nil {
		return 0, err
	}
	j, err := job.Parse("the new job", []byte(text))
	if err != nil {
		return 0, err
	}
	sizes := d.Split(cmp.Or(j.Validation, &job.Validation{}).Split)
	steps := math.Ceil(float64(sizes.Train) / float64(j.Batch.Global))
	if j.StepsPerEpoch > 0 {
		steps = float64(j.StepsPerEpoch)
	}
	steps += float64(sizes.Validation) / float64(j.Batch.Global) / 3 // which have no backward pass
	steps *= float64(j.Epochs)

	j.Validation, j.EarlyStopping = nil, nil
	withoutPeriods(j)
	j.OnNonfinite = "skip" // if the learning rate is too high, the run itself reports that
	batch, err := dummyBatch(d.Info, j.Batch.Global)
	if err != nil {
		return 0, err
	}
	t, err := step.NewTask(j, batch, nil)
	if err == nil {
		err = cmp.Or(m.shortage, t.CheckMemory(m.Threads, 1))
	}
	if err != nil {
		return 0, err
	}
	r, err := step.NewRecomputer(t, nil, m.Threads)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	took, err := m.stepTime(ctx, r)
	return time.Duration(steps * float64(took)), err
}

// stepTime returns the time of a step on an idle machine: that of the fastest step or, for long steps, which are all
// preempted at times, their mean CPU time per thread.
func (m Timer) stepTime(ctx context.Context, r *step.Solo) (time.Duration, error) {
	fastest := time.Duration(math.MaxInt64)
	start, used := m.now(), cores.CPUTime()
	steps := 0
	for !r.Done() && (steps < 2 || m.now().Sub(start) < m.Trial) {
		began := m.now()
		change, err := r.Compute(ctx)
		if err != nil {
			return 0, err
		}
		r.Commit()
		if change.Kind == step.Update { // and not the end of an epoch
			steps++
			fastest = min(fastest, m.now().Sub(began))
		}
	}
	if fastest == 0 { // the clock may be coarser than a step, as on Windows
		fastest = m.now().Sub(start) / time.Duration(steps)
	}
	if used = cores.CPUTime() - used; fastest > undisturbed && used > 0 {
		fastest = min(fastest, used/time.Duration(steps*m.Threads))
	}
	return fastest, nil
}

// dummyBatch returns dummy samples of the given shape, whose values are valid as features, pixels and token ids.
func dummyBatch(info dataset.Info, n int) (dataset.Dataset, error) {
	x, y := make([]float32, n*info.InputLen()), make([]float32, n*info.Target)
	for i := range x {
		x[i] = float32(i % 2)
	}
	for i := range y {
		y[i] = float32(i % 2)
	}
	return dataset.NewMemory(info, nil, x, y)
}

// RoundedUp formats a duration, rounded up to minutes or hours.
func RoundedUp(t time.Duration) string {
	switch {
	case t < time.Minute:
		return "a minute"
	case t < 90*time.Minute:
		return fmt.Sprintf("%.0f minutes", math.Ceil(t.Minutes()))
	}
	return fmt.Sprintf("%.0f hours", math.Ceil(t.Hours()))
}
