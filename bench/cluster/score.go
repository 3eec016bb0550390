package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train"
)

// target is a validation score, such as accuracy=0.989. It is a flag.Value.
type target struct {
	metric string // "" if the flag is not set
	value  float64
}

func (t *target) String() string { return "" }

func (t *target) Set(text string) error {
	metric, value, _ := strings.Cut(text, "=")
	if _, err := fmt.Sscan(value, &t.value); err != nil || metric == "" {
		return errors.New("want METRIC=VALUE, such as accuracy=0.989")
	}
	t.metric = metric
	return nil
}

func (t *target) reachedBy(score float64) bool {
	if t.metric == "loss" {
		return score <= t.value
	}
	return score >= t.value
}

var errReached = errors.New("the score is reached")

// count trains a job in this process and prints its validation scores, until one reaches the target. The steps that this takes are the
// same on any cluster.
func (t *target) count(ctx context.Context, f jobFile) error {
	task, err := f.without("early_stopping").task(ctx)
	if err != nil {
		return err
	}
	i := slices.Index(task.Scalars(), t.metric)
	if i < 0 || task.Validation == nil {
		return fmt.Errorf("the job has no validation metric %s", t.metric)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	printHead("step", t.metric, "reached")
	_, err = step.Fit(ctx, task, 0, func(e train.Epoch) {
		score := float64(e.Validation[i])
		if ctx.Err() != nil || e.WithinRound {
			return
		}
		printRow(fmt.Sprint(e.Step), fmt.Sprintf("%.4f", score), fmt.Sprint(t.reachedBy(score)))
		if t.reachedBy(score) {
			stop(errReached)
		}
	})
	if errors.Is(context.Cause(ctx), errReached) {
		return nil
	}
	return err
}
