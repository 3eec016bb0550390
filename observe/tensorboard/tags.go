package tensorboard

import (
	"strings"

	"github.com/dlnode/dlnode/internal/rundir"
)

// Wrote reports whether a file or directory name in a run directory is one that a Writer creates.
func Wrote(name string) bool {
	return name == rundir.TrainEventsName || name == rundir.ValidationEventsName || strings.HasPrefix(name, filePrefix)
}

// Tags are those of Keras' TensorBoard callback.
const (
	batchLoss         = "batch_loss" // by step
	epochLoss         = "epoch_loss" // this one and the following by epoch, from 1
	epochLearningRate = "epoch_learning_rate"
)

func epochTag(scalar string) string { return "epoch_" + scalar }

// evaluationTag returns the tag of a validation metric by step.
func evaluationTag(scalar string) string { return "evaluation_" + scalar + "_vs_iterations" }

func isEvaluation(tag string) bool { return strings.HasPrefix(tag, "evaluation_") }
