package task

import (
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
)

// A run that started under numerics version 2 keeps its rules. Each function here is false for such a run only.

// omitsFrozenLayers reports whether the state may leave out frozen layers. In version 2 it has the parameters of all layers.
func omitsFrozenLayers(j *job.Job) bool { return !numerics.BackboneInState.In(j.Numerics) }

// checksVocabulary reports whether an embedding must cover the vocabulary. A version 2 run can train with a smaller one, if truncation
// removes all tokens beyond it.
func checksVocabulary(j *job.Job) bool { return !numerics.UncheckedVocabulary.In(j.Numerics) }

// clampsCval reports whether augment.cval is clamped to the pixel range.
func clampsCval(j *job.Job) bool { return !numerics.UnclampedCval.In(j.Numerics) }
