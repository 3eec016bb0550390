// Package train trains a model, in this process alone or together with other nodes. The final
// model is the same to the byte for any number of nodes and any history of failures.
//
// A job (package job) and its data make a Task. Fit trains it in this process:
//
//	task, err := train.NewTask(j, samples, test)
//	...
//	fit, err := train.Fit(ctx, task, 0, nil)
//	...
//	scores, err := task.Evaluate(ctx, fit.Params, test)
//	outputs, err := task.Predict(ctx, fit.Params, x)
//
// Run trains the same task as a node of a cluster, and writes checkpoints:
//
//	result, err := train.Run(ctx, train.Config{
//		Task:        task,
//		Gossip:      cluster.Config{Name: "b", Bind: ":7946", Join: []string{"10.0.0.1:7946"}, Secret: secret},
//		Dir:         "run",
//		Checkpoints: "run/checkpoints",
//	})
//
// NewPredictor loads the model of a checkpoint. docs/guides/use-from-go.md has complete programs.
//
// Most types are aliases of types in internal packages. This shows their fields and methods:
//
//	go doc github.com/dlnode/dlnode/internal/engine/step.Task
//	go doc github.com/dlnode/dlnode/internal/node/agent.Config
package train
