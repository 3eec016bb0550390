package job

import (
	"math"
	"slices"
)

// toleratedFields lists the fields with which a job trains even if their values are invalid. Earlier releases did not
// validate a job built in Go, so Complete only warns of such a value, and Restore accepts it.
var toleratedFields = []string{
	"name", "on_nonfinite", "balance_classes", "trainable_from", "min_nodes",
	"checkpoint.every_steps", "checkpoint.every_minutes", "checkpoint.keep", "checkpoint.replicas",
	"early_stopping.mode", "early_stopping.patience", "early_stopping.min_delta", "early_stopping.start_from_epoch",
	"reduce_on_plateau.mode", "reduce_on_plateau.patience", "reduce_on_plateau.min_delta",
	"reduce_on_plateau.factor", "reduce_on_plateau.cooldown", "reduce_on_plateau.min_lr",
}

func isTolerated(field string) bool { return slices.Contains(toleratedFields, field) }

// validate checks a job that has its defaults. It replaces the tolerated values that could fail later.
func (c *completer) validate(j *Job) {
	if math.IsInf(j.ClipNorm, 1) {
		j.ClipNorm = 0 // this also clips nothing, and can be saved
	}
	strict := checker{reg: c.reg}
	strict.skip = func(path string) bool { return within(path, "data") || within(path, "weights.from") }
	strict.job(j)
	for _, e := range strict.errs {
		if isTolerated(e.Field) {
			c.warn(e.Field, "%s; the job still trains, but a job file would be rejected", e.Problem)
		} else {
			c.errs = append(c.errs, e)
		}
	}
	if j.BalanceClasses && len(j.ClassWeight) > 0 {
		j.ClassWeight = nil // training replaces them, but a loaded model would check them
	}
	j.MinNodes = max(j.MinNodes, 1)
	j.Checkpoint.Replicas = max(j.Checkpoint.Replicas, 1)
	j.Checkpoint.Keep = max(j.Checkpoint.Keep, 0)
	j.Checkpoint.EverySteps = max(j.Checkpoint.EverySteps, 0)
	j.Checkpoint.EveryMinutes = max(j.Checkpoint.EveryMinutes, 0)
}
