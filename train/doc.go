// Package train trains a neural network, in one process or data-parallel on a fault-tolerant, elastic cluster. Training is
// reproducible: the final model is bit-identical for any number of nodes and threads, and any sequence of failures.
//
// The entry points are [Run], which trains with checkpoints and optionally with other nodes; [Fit], which trains in memory; and
// [github.com/dlnode/dlnode/infer.Load], which loads a trained model for inference.
//
// A job file describes the data, the model and the training. This one, houses.yaml, is a regression on a CSV file with the columns
// rooms, town and price:
//
//	data: {csv: {path: houses.csv, target: price}}
//	model: [dense: {units: 16, activation: relu}, dense: {units: 1}]
//	loss: mean_squared_error
//	optimizer: {adam: {learning_rate: 0.01}}
//	batch: 16
//	epochs: 10
//
// [Run] does what "dlnode run" does. Given a job and a run directory, it opens the dataset, trains and writes checkpoints. If the
// directory has checkpoints of the job, it resumes from the latest one:
//
//	j, err := job.Load("houses.yaml")
//	...
//	result, err := train.Run(ctx, train.Config{Job: j, Dir: "runs/houses"})
//
// Package [github.com/dlnode/dlnode/infer] loads the trained model, and predicts from raw input such as a table row or an image:
//
//	model, err := infer.Load("runs/houses")
//	...
//	p, err := model.Predict(ctx, infer.Row{"rooms": 3, "town": "Ulm"})
//
// To train on several machines, set [Config.Gossip] on each. To follow a run, add an [Observer].
//
// For data that the program provides itself, [NewTask] combines a job with datasets. [Fit] trains such a [Task] in memory, without
// network or files, and Run accepts it in place of a job.
//
// Package [github.com/dlnode/dlnode/tune/search] runs a hyperparameter search. docs/guides/use-from-go.md has complete programs.
package train
