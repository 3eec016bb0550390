package job

// The values of [Maths.Definitions].
const (
	// OwnDefinitions are those of PyTorch for optimizers, and those of scikit-learn for metrics.
	OwnDefinitions = "dlnode"
	// KerasDefinitions are those of Keras 3.15 with the JAX backend.
	KerasDefinitions = "keras"
)

// FollowsKeras reports whether the job has [KerasDefinitions].
func (m *Maths) FollowsKeras() bool { return m.Definitions == KerasDefinitions }
