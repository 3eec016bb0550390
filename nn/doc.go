// Package nn has the function that is trained: layers, losses and metrics over flat vectors
// of float32, forwards and backwards.
//
// # Models, parameters and workspaces
//
// A [Spec] describes a model in Keras' vocabulary. [Build] checks it against the shape of the
// data and returns a [Model]: an immutable graph of operations and a list of [Tensor]s, which
// are parts of one flat parameter vector. The caller owns that vector, the gradient, and the
// vectors of the optimizer. To sum, update, save, hash or send a model is a loop over one
// slice, and not the business of this package.
//
//	Spec ──Build──► Model ──NewWorkspace──► Workspace        (one for each goroutine)
//	                  │                        │
//	            Tensors, Init            Forward, Backward
//	                  │                        │
//	params [──kernel──|bias|──kernel──|bias]   │  x ─► ops ─► out ─► losses
//	grads  [──────────|────|──────────|────] ◄─┘         ◄── ready(lo, hi)
//
// A [Workspace] allocates all memory that a batch needs; a step on one thread allocates nothing. Backward
// runs the chain in reverse, and reports each layer's part of the gradient as soon as it is
// final.
//
// # The same bits everywhere
//
// Any node may compute any microbatch, and another node may compute it again. So the bits of a
// result may depend only on what is computed, not on where. The rules:
//
//   - All results of one sample (output, loss, metrics, dropout mask) are the same alone, in a
//     batch of 32, and at any place in it. Every element of a matrix product is one chain of
//     fused multiply-adds along the shared axis, in order. The order of a sum over a row
//     depends only on the row's length. The exception is batch normalization in training,
//     which uses the statistics of its microbatch.
//   - The gradient of a batch is a sum over its samples in their order. A microbatch is
//     therefore the unit of work: its gradient is one value, and gradients of several
//     microbatches are added elsewhere, exactly.
//   - Random numbers depend on where they are used, not on how many were drawn before. Element
//     j of sample id in layer l at step t is kept or dropped by word j of the stream (seed,
//     Dropout, t, id, l). Initial weights are words of (seed, Init, tensor).
//   - Products are written float32(x*y), so that no compiler fuses them with the addition that
//     follows. exp, log, sin and cos are those of package fmath.
//
// # Threads
//
// In training, a workspace has a team of threads that may be free to help (share.go). Operations
// divide their results among these: samples, rows, heads of attention. A sum over samples, such as
// the gradient of weights, is divided by its elements, and each thread reads all samples. So every
// element keeps its chain of operations.
//
// # Axes and branches
//
// A sample has axes: height, width and channels (last, as in Keras), or time and values. Each
// layer checks the shape of its input. A layer takes the output of the one before it, unless its
// [Place] names others, and [Residual] and [Concat] contain layers: both divide a model into
// stages, which are chains of operations (stage.go). An embedding with mask_zero marks
// the steps of a sequence that are padding. Build decides which layers pass that mask on.
//
// Convolution, pooling and the like treat a sequence as an image of height 1. [Dense] and softmax
// are functions of the last axis: they compute each step or pixel alone.
//
// A convolution computes one sample after the other, together with the bias, relu and max
// pooling that follow it. A recurrent layer computes all that does not depend on the step
// before as one product over a block of steps.
//
// # Statistics
//
// Batch normalization has moving means and variances, which are tensors of the parameter
// vector but not weights: they are marked [Statistic]. Training must give the same bits
// whichever node computed which microbatch, so the statistics of microbatches are summed in
// the way of gradients: Backward writes mean and variance of its batch, times the number of
// samples, in their place of the gradient. The sums are exact, and are divided by the samples
// of the step once. Then the optimizer moves such a tensor by
//
//	p = momentum·p + (1-momentum)·mean
//
// and leaves it out of norms, penalties and its own rule. The variance is the mean of the
// microbatches' variances, which are what training has divided by, and not that of the whole
// step. State, checkpoints and digests treat statistics as any tensor.
//
// Tensors of layers with trainable: false are marked [Frozen]. Their gradient is zero. A frozen
// batch normalization uses its moving statistics in training too, as in Keras.
//
// # Losses
//
// Cross-entropies are computed from logits, never from probabilities: softmax with a shifted
// log-sum-exp, sigmoid with log1p(exp(-|z|)). The gradient at the logits is then p - y, without
// clipping or division by a vanishing probability. A cross-entropy therefore needs its
// activation at the end of the model, and Build checks that.
//
// Backward computes the gradient of the sum of the losses, not of their mean: their number
// belongs to the global batch, and the caller divides by it once. Weights of samples and
// classes are factors of losses. As in Keras, the mean is not divided by them.
//
// # Metrics
//
// A [Metric] is a function of sums over samples: of one sum for a mean; of counts for each
// class for precision, recall, F1 or a confusion matrix; of counts between thresholds for AUC.
// What a sample adds to the sums ([Workspace.MetricValues], [Workspace.Marks]) depends only on
// the sample. A caller that adds exactly gets the same metric for any nodes, threads and
// batches: an epoch's precision is that of all its samples, not a mean of batches' precisions.
// Metrics ignore weights.
//
// # Adding a layer, an activation, a loss or a metric
//
// See registry.go and docs/guides/adding-a-layer.md.
//
// # Not in this package
//
// There is no clock, goroutine, file, global state or source of randomness. There is no
// automatic differentiation: each operation has a forward and a backward, side by side, which
// tests compare with finite differences of a float64 model and with values recorded from Keras
// and PyTorch. There is no broadcasting: Build refuses a shape that does not fit, even where
// Keras would accept it.
package nn
