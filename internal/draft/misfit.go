package draft

import (
	"context"
	"fmt"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// poorShare is the share of the possible speedup below which a job does not suit its machines.
const poorShare = 0.5

// Misfit returns a sentence with the forecast if the job of a task would leave most of the speed of some machines on
// 1 Gbit/s unused. Otherwise it returns "".
func Misfit(ctx context.Context, t *task.Task, machines int) (string, error) {
	j := withoutValidation(t)
	w, err := measureWork(ctx, t, j.Batch.Microbatch)
	if err != nil {
		return "", err
	}
	return misfit(j, w, machines), nil
}

func misfit(j *job.Job, w Work, machines int) string {
	f := newForecast(j, w, layoutOf(j, machines, Gigabit))
	possible := f.alone / (f.start + f.alone/float64(machines)) // no job can avoid the start
	if possible < worthMachines || f.speedup() >= max(worthMachines, poorShare*possible) {
		return ""
	}
	gain := "no gain"
	if f.speedup() >= worthMachines {
		gain = fmt.Sprintf("a speedup of only about %.1f", f.speedup())
	}
	const text = "with this job, expect %s from %d fast machines on %v; the largest overhead is %s"
	return fmt.Sprintf(text, gain, machines, f.link, f.limit())
}
