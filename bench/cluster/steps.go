package cluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/bench/internal/table"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train"
)

// Steps trains a job in this process, without early stopping, until a validation score reaches a target. The steps that this takes are the
// same on any cluster.
var Steps = harness.Command[Scores]{
	Name: "steps", Args: "JOB", Summary: "the number of steps to a validation score (no timing)",
	Flags: func(flags *flag.FlagSet) harness.Measure[Scores] {
		changes := setFlag(flags)
		until := flags.String("until", "", "the validation `score` to reach, such as accuracy=0.989")
		return func(ctx context.Context, env *harness.Env) (s Scores, err error) {
			metric, value, _ := strings.Cut(*until, "=")
			if _, err := fmt.Sscan(value, &s.Target); err != nil {
				return s, errors.New("-until: want METRIC=VALUE, such as accuracy=0.989")
			}
			f, err := readJob(env.Args[0], changes)
			if s.Metric = metric; err == nil {
				err = s.count(ctx, f.without("early_stopping"))
			}
			return s, err
		}
	},
}

// Scores is the result of Steps.
type Scores struct {
	Metric string
	Target float64
	Steps  []uint64  // of the validations
	Values []float64 // of the metric in each
}

func (s Scores) reachedBy(score float64) bool {
	if s.Metric == "loss" {
		return score <= s.Target
	}
	return score >= s.Target
}

// Tables returns a row for each validation.
func (s Scores) Tables() []*table.Table {
	t := table.New("step", s.Metric, "reached")
	for i, v := range s.Values {
		t.Add(s.Steps[i], table.Fixed(v, 4), s.reachedBy(v))
	}
	return []*table.Table{t}
}

var errReached = errors.New("the score is reached")

func (s *Scores) count(ctx context.Context, f jobFile) error {
	task, err := f.task(ctx)
	if err != nil {
		return err
	}
	i := slices.Index(task.Scalars(), s.Metric)
	if i < 0 || task.Validation == nil {
		return fmt.Errorf("the job has no validation metric %s", s.Metric)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	_, err = step.Fit(ctx, task, 0, func(e train.Epoch) {
		if ctx.Err() != nil || e.WithinRound {
			return
		}
		score := float64(e.Validation[i])
		harness.Progress("step %d: %s %.4f", e.Step, s.Metric, score)
		if s.Steps, s.Values = append(s.Steps, e.Step), append(s.Values, score); s.reachedBy(score) {
			stop(errReached)
		}
	})
	if errors.Is(context.Cause(ctx), errReached) {
		return nil
	}
	return err
}
