// Package train trains a neural network, in one process or data-parallel on a fault-tolerant, elastic cluster. Training is
// reproducible: the final model is bit-identical for any number of nodes and threads, and any sequence of failures.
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
