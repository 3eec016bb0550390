// Package nn implements neural network layers, losses and metrics, with their forward and backward passes over flat float32
// vectors.
//
// # Layers for a job
//
// Create layers with their constructors, which set Keras' defaults, and then change fields as needed. In a struct
// literal, an omitted Trainable or UseBias is false. The input shape comes from the data.
//
//	hidden := nn.NewDense(64, "relu")
//	hidden.KernelRegularizer.L2 = 1e-4
//	j.Model = []job.Section{hidden, nn.NewDropout(0.2), nn.NewDense(10, "softmax")}
//
// The last layer must suit the loss:
//
//	task        last layer                 loss                               usual metric
//	n classes   nn.NewDense(n, "softmax")  "sparse_categorical_crossentropy"  "accuracy"
//	2 classes   nn.NewDense(1, "sigmoid")  "binary_crossentropy"              "accuracy", "auc"
//	regression  nn.NewDense(1, "linear")   "mean_squared_error"               "mean_absolute_error"
//
// [Activations], [Losses] and [Metrics] return all names. [RegisterLayer], [RegisterLoss] and [RegisterMetric] add
// custom ones. Package train trains the job; the sections below are for training loops of your own.
//
// # Models, parameters and workspaces
//
// A [Spec] describes a model in Keras' vocabulary. [Build] checks it against the shape of the data and returns a [Model]: an
// immutable graph of operations and a list of [Tensor]s, which are slices of one flat parameter vector. The caller owns the
// parameters, the gradient and the optimizer state. Reducing, updating, saving, hashing or sending a model is a loop over one
// slice, and is left to other packages.
//
//	Spec ──Build──► Model ──NewWorkspace──► Workspace        (one for each goroutine)
//	                  │                        │
//	            Tensors, Init            Forward, Backward
//	                  │                        │
//	params [──kernel──|bias|──kernel──|bias]   │  x ─► ops ─► out ─► losses
//	grads  [──────────|────|──────────|────] ◄─┘         ◄── ready(lo, hi)
//
// A [Workspace] owns all memory that a batch needs. The memory for masked sequences grows with the largest number of real timesteps in
// a batch (output_memory.go); otherwise a single-threaded step allocates nothing. Backward runs the operations in reverse, and reports
// each layer's part of the gradient as soon as it is final. With [Spec.Recompute], it first recomputes the activations of each residual
// block (recompute.go).
//
// # Reproducibility
//
// Any node may compute any microbatch, and another node may recompute it. Results must therefore be bit-identical wherever they
// are computed. These rules ensure that:
//
//   - The results of a sample (output, loss, metrics, dropout mask) don't depend on the batch size or on its position in the
//     batch. Every element of a matrix product is one sequential chain of fused multiply-adds along the shared axis. The order
//     of a sum over a row depends only on the row's length. The exception is batch normalization in training, which uses the
//     statistics of its microbatch.
//   - The gradient of a batch is summed over its samples in a fixed order. A microbatch is therefore the unit of work.
//     The gradients of several microbatches are summed exactly, outside this package.
//   - Random numbers are counter-based: they depend on where they are used, not on how many were drawn before. Dropout of
//     element j of sample id in layer l at step t is decided by word j of the stream (seed, Dropout, t, id, l). Initial weights
//     come from the stream (seed, Init, tensor).
//   - Products are written float32(x*y), so that no compiler fuses them with the following addition. exp, log, sin and cos come
//     from package fmath.
//
// # Threads
//
// In training, a workspace can run operations on the idle threads of a team (parallel.go). An operation is split by its results:
// samples, rows or attention heads. A sum over samples, such as a weight gradient, is split by its elements, and each thread reads
// all samples. So the order of operations of each element does not depend on the number of threads.
//
// Convolutions and batch normalizations of large samples sum fixed groups of samples first, so that each thread reads
// only its own (conv_backward.go, batchnorm_samples.go).
//
// # Axes and branches
//
// A sample has the shape height × width × channels (channels last, as in Keras) or timesteps × features. Each layer checks the
// shape of its input. A layer takes the output of the previous layer unless its [Place] names other inputs, and [Residual] and
// [Concat] contain nested layers. Both split a model into stages, which are chains of operations (stage.go). An embedding with
// mask_zero masks the padded timesteps of a sequence. Build determines which layers propagate the mask, and which masked timesteps
// are read. The others are neither stored nor computed (packing.go).
//
// [MultiHeadAttention] and the transformer blocks have no operations of their own. Each expands into a [Block] of primitive layers, such as
// [Projection], [RotaryEmbedding] and [DotProductAttention] (block.go), and the builder fuses those of plain self-attention
// (attention_fused.go). A variation of a transformer is therefore another block, not another field.
//
// 1D convolution and pooling treat a sequence as an image of height 1. [Dense] and softmax operate on the last axis, so they apply
// to each timestep or pixel independently.
//
// A convolution processes one sample or a few small ones at a time, fused with the bias, relu and max pooling that follow it. A recurrent layer
// computes everything that does not depend on the previous timestep as one matrix product over a block of timesteps.
//
// # Statistics
//
// The moving means and variances of batch normalization are part of the parameter vector but are not weights: they are marked
// [Statistic]. Training must be bit-identical whichever node computed which microbatch, so batch statistics are summed like
// gradients: Backward writes the mean and variance of its batch, times the number of samples, to their part of the gradient
// vector. The sums are exact, and are divided once by the number of samples in the step. The optimizer then updates such a tensor
// by
//
//	p = momentum·p + (1-momentum)·mean
//
// and excludes it from norms, regularization and its own update rule. The variance is the mean of the microbatch variances, which
// training normalized by, not the variance of the global batch. The training state, checkpoints and digests treat statistics like
// any other tensor.
//
// With [BatchNormalization.Synchronized], each microbatch normalizes by the statistics of the global batch and reports
// these, so the moving averages are those of the global batch too. The passes of a step then share their sums through
// [Workspace.Exchange].
//
// Tensors of layers with trainable: false are marked [Frozen]. Their gradient is zero. A frozen
// batch normalization uses its moving statistics in training too, as in Keras.
//
// # Losses
//
// Cross-entropies are computed from logits by default: softmax with a shifted log-sum-exp, sigmoid with
// log1p(exp(-|z|)). The gradient with respect to the logits is then p - y, with no clipping and no division by a vanishing
// probability. A cross-entropy therefore requires the model to end with the matching activation, which Build checks.
// [Spec.ClipProbabilities] selects the formula of Keras instead.
//
// Backward computes the gradient of the sum of the losses, not of their mean: the caller divides once by the size of the global
// batch. Sample weights and class weights multiply the losses. As in Keras, the mean is not normalized by the sum of the weights.
//
// # Metrics
//
// A [Metric] is a function of sums over samples: one sum for a mean, per-class counts for precision, recall, F1 or a confusion
// matrix, and counts between thresholds for AUC. A sample's contribution ([Workspace.MetricValues], [Workspace.Marks]) depends
// only on that sample. A caller that sums exactly gets the same metric for any number of nodes, threads and batches: the precision
// of an epoch is computed over all its samples, not averaged over batches. Metrics ignore sample and class weights.
//
// # Adding a layer, an activation, a loss or a metric
//
// See registry.go and docs/design/extending.md. Programs can add their own with [RegisterLayer], [RegisterLoss] and
// [RegisterMetric]. These write to package-level registries, the only global state of this package, so call them at startup,
// before any job is read or model is built.
//
// # Not in this package
//
// The package uses no clock, files or external randomness, and starts no goroutines. There is no automatic differentiation: each
// operation implements its forward and backward pass, which tests compare with finite differences of a float64 model and with
// values recorded from Keras and PyTorch. Outputs are not broadcast against labels: Build rejects mismatched shapes, even where
// Keras would accept them.
//
// # Files
//
// A name with * stands for all files that begin with it.
//
//	spec.go, registry.go, custom.go         a model as a job describes it; the names of layers; those of programs
//	builder.go, graph.go, place.go          from a Spec to operations; the named inputs of layers
//	chain.go, stage.go, merge*, split.go    operations and their order; branches; the frozen backbone
//	model.go, init.go, summary.go           Model and its parameters; their initial values; its table
//	head.go, outputs.go, output_range.go    several outputs; their sizes and ranges
//	primitives.go, block.go, containers.go  the graph of primitive layers; layers that consist of others
//	dense.go, projection.go, linear.go      fully connected layers, and the product that they share
//	conv*, depthwise.go, causal_conv.go     convolutions
//	pool*, upsampling.go, window.go         pooling and upsampling; the sizes of windows
//	norm.go, batchnorm.go, rmsnorm.go       normalization
//	activation.go, prelu.go, dropout.go     activations and dropout
//	layer_scale.go, rescaling.go            learned and fixed factors
//	reshape.go, permute.go, slice.go        changes of shape
//	pad_crop.go, sample_map.go              padding, cropping and other linear maps of a sample
//	embedding.go, tied_embedding.go         token embeddings, and outputs that are tied to them
//	embedding_sparse.go                     embeddings whose gradient has only the rows that a batch uses
//	numeric_embedding.go                    embeddings of numeric features
//	segments.go, token_pooling.go           segment embeddings; one vector for a sequence
//	position.go, patch_position.go          learned positions
//	rotary.go, relative_bias.go             positions within attention
//	attention*, multi_head_attention.go     attention, also fused, with a KV cache and with shared prefixes
//	transformer.go, delta_rule.go           transformer blocks; linear attention
//	lstm.go, gru.go, simple_rnn.go          recurrent layers
//	recurrent*                              what they share; their activations and dropout
//	bidirectional.go, siamese*              layers that run both ways; models and losses for several texts
//	lora*, held.go                          adapters; frozen weights in 16 bits or quantized
//	head_steps.go                           outputs with a label for each timestep or pixel
//	mask_keras.go                           the uses of masks that differ from Keras
//	loss*, blocked_loss.go                  losses; the loss over a large vocabulary, in blocks
//	metric*, perplexity.go, decision.go     metrics; the threshold of a classifier
//	workspace.go, parallel.go, progress.go  a forward and backward pass; its threads; how far it is
//	capacity.go, output_memory.go           the memory of a pass
//	gradient_buffers.go, sum_in_place.go    reusing that memory
//	recompute.go                            gradient checkpointing
//	packing.go, prefix.go, unread.go        rows that are skipped: padding, shared prefixes, rows without a label
//	fuse.go                                 several microbatches in one pass
//	decoder.go, recurrent_state.go          generation, one token at a time
package nn
