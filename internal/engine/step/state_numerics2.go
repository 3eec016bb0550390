package step

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// A run that started under numerics version 2 keeps its rules. Each method here is false for such a run only.

// inheritsSteps reports whether a fork continues the step count of the optimizer state that it inherits. In version 2, Adam's bias
// correction restarts.
func (t *Task) inheritsSteps() bool { return !numerics.ForkRestartsSteps.In(t.Job.Numerics) }

// keepsLast reports whether the state keeps the weights of the last epoch after restoring the best ones. Version 2 overwrites them.
func (t *Task) keepsLast() bool { return !numerics.BestOverwritesLast.In(t.Job.Numerics) }

// ErrLastLost is returned by GoOn for a finished run of numerics version 2 that has restored its best weights.
var ErrLastLost = errors.New("it has only the weights of the best epoch, but resuming requires the weights of the last epoch")
