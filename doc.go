// Package dlnode is the overview of a data-parallel trainer for neural networks, written in Go without cgo. The trained
// model is bit-identical for any number of nodes and threads, and any sequence of failures. This package exports
// nothing; import the packages below it, such as github.com/dlnode/dlnode/train.
//
// # Where to start
//
// Read the documentation of train first. It shows training on files, on data in memory and on a cluster.
//
//   - [github.com/dlnode/dlnode/train] trains a job: Fit in memory, and Run with checkpoints and other nodes.
//   - [github.com/dlnode/dlnode/job] describes what to train, in Go or in YAML.
//   - [github.com/dlnode/dlnode/nn] has the layers, and [github.com/dlnode/dlnode/optim] the optimizers.
//   - [github.com/dlnode/dlnode/dataset] has the samples: slices, gonum matrices, tables, images and texts.
//   - [github.com/dlnode/dlnode/infer] loads a trained model, and predicts or generates text.
//   - [github.com/dlnode/dlnode/tune/search] searches for hyperparameters.
//
// The names that the manual and the examples use stay in later releases. Other exported names may change.
//
// This learns exclusive or. Here and in the other packages, "..." stands for the handling of err:
//
//	data, err := dataset.FromSlices([][]float64{{0, 0}, {0, 1}, {1, 0}, {1, 1}}, []int{0, 1, 1, 0}, 2)
//	...
//	j := job.Default()
//	j.Model = []job.Section{nn.NewDense(8, "tanh"), nn.NewDense(2, "softmax")}
//	j.Loss = "sparse_categorical_crossentropy"
//	j.Optimizer = optim.NewAdam(0.05)
//	j.Epochs = 100
//	task, err := train.NewTask(j, data, nil)
//	...
//	fit, err := train.Fit(ctx, task, 0, nil)
//	...
//	probabilities, err := task.Predict(ctx, fit.Params, []float32{0, 1})
//	...
//	fmt.Printf("%.2f\n", probabilities)
//
// # How it works
//
// Every node holds the whole model. Package train joins six packages that do not import each other:
//
//	cluster     finds the nodes by gossip, and detects failures
//	shard       selects the samples of a step, and assigns its microbatches to the nodes
//	nn          computes the gradient of each microbatch
//	allreduce   sums the gradients of all nodes in fixed point, so that their order does not matter
//	optim       applies the mean gradient, in the same way on every node
//	checkpoint  saves the state atomically
//
// Each has a runnable example in its example_test.go. That of this package is the whole system in small: three nodes
// find each other by gossip, and sum their gradients in a ring over gRPC. One crashes, and the others finish with the
// bits of a single node. To write such a loop, begin with [github.com/dlnode/dlnode/allreduce/rpc].
package dlnode
