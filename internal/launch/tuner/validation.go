package tuner

import (
	"context"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// checkValidation fails if the trials are to be compared on validation samples, but start from a run that was trained
// on all of them. Each trial would otherwise fail only after its last epoch. j is the first trial, whose data is open.
func (d *searchData) checkValidation(ctx context.Context, s *tune.Search, j *job.Job) error {
	var source string
	switch {
	case !strings.HasPrefix(s.Objective.Name, "val_"):
		return nil
	case j.Pretrained != nil:
		source = j.Pretrained.From
	case j.Weights != nil:
		source = j.Weights.From
	default:
		return nil
	}
	t, buildErr := task.New(j, d.train, d.test)
	if buildErr != nil || t.Validation == nil {
		return nil // the trial reports it
	}
	trained, err := d.loader.TrainedOn(ctx, source, t.Validation)
	if err != nil || len(trained) < t.Validation.Len() {
		return err
	}
	const text = "the trials can't be compared: %s was trained on all %d validation samples " +
		"(add new records, or hold out the same samples as that run)"
	return &train.ConfigError{Err: fmt.Errorf(text, source, len(trained))}
}
