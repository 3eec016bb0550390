package tensorboard

import "strings"

// Wrote reports whether a file or directory name in a run directory is one that a Writer creates.
func Wrote(name string) bool {
	return name == trainRun || name == validationRun || strings.HasPrefix(name, filePrefix)
}

// Directories and tags are those of Keras' TensorBoard callback.
const (
	trainRun      = "train"
	validationRun = "validation"

	batchLoss         = "batch_loss" // by step
	epochLoss         = "epoch_loss" // this one and the following by epoch, from 1
	epochLearningRate = "epoch_learning_rate"
)

func epochTag(scalar string) string { return "epoch_" + scalar }

// evaluationTag returns the tag of a validation metric by step.
func evaluationTag(scalar string) string { return "evaluation_" + scalar + "_vs_iterations" }

func isEvaluation(tag string) bool { return strings.HasPrefix(tag, "evaluation_") }
