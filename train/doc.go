// Package train trains a neural network, in one process or data-parallel on a fault-tolerant, elastic cluster. Training is
// reproducible: the final model is bit-identical for any number of nodes and threads, and any sequence of failures.
//
// The entry points are [Run], which trains with checkpoints and optionally with other nodes; [Fit], which trains in memory; and
// [github.com/dlnode/dlnode/infer.Load], which loads a trained model for inference.
//
// # Data in files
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
// # Data in memory
//
// [NewTask] combines a job with samples, here features x of type [][]float64 and class IDs y of type []int. For gonum
// matrices, use dataset.FromMatrix. [Fit] trains the [Task] without network or files:
//
//	data, err := dataset.FromSlices(x, y, 2) // 2 classes; 0 for regression
//	...
//	j := job.Default()
//	j.Model = []job.Section{nn.NewDense(32, "relu"), nn.NewDropout(0.2), nn.NewDense(2, "softmax")}
//	j.Loss = "sparse_categorical_crossentropy"
//	j.Metrics = []string{"accuracy"}
//	j.Optimizer = optim.NewAdam(0.01)
//	j.Batch = job.Batch{Global: 32, Microbatch: 8} // 4 microbatches, so up to 4 nodes have work
//	j.Epochs = 50
//	j.Validation = &job.Validation{Split: 0.2} // the last fifth of the samples
//	j.EarlyStopping = &job.EarlyStopping{Monitor: "val_loss", Patience: 3, RestoreBest: true}
//	task, err := train.NewTask(j, data, nil)
//	...
//	for _, warning := range task.Warnings() {
//		log.Print(warning)
//	}
//	fit, err := train.Fit(ctx, task, 0, func(e train.Epoch) {
//		fmt.Println(e.Epoch, task.Monitored(e, "val_accuracy"))
//	})
//	...
//	probabilities, err := task.Predict(ctx, fit.Params, []float32{0.3, 0.8})
//	...
//	fmt.Printf("%.2f from the model %x\n", probabilities, fit.Model)
//
// With RestoreBest, the result has the weights of the best epoch. To save it for infer.Load, open a store with
// checkpoint.Open(checkpoint.OS(), "model"), and call its Save with [Fitted.Snapshot]. For checkpoints during training,
// call Run with Config{Task: task, Dir: "runs/points"} instead of Fit.
//
// # A cluster
//
// Each node calls Run with the same job and data, and with its own name and directory. These three nodes share a
// process. The first listens on a free loopback port, and the others join it:
//
//	var nodes sync.WaitGroup
//	var join []string
//	for _, name := range []string{"a", "b", "c"} {
//		cfg := train.Config{Task: task, Dir: "runs/points/" + name, Threads: 1, Expect: 3}
//		cfg.Gossip = cluster.Config{Name: name, Join: join}
//		address := make(chan string, 1)
//		cfg.Line = func(l train.Line) {
//			if l.Ready != nil {
//				address <- l.Ready.Gossip
//			}
//		}
//		nodes.Go(func() {
//			result, err := train.Run(ctx, cfg)
//			if err != nil {
//				log.Fatal(err)
//			}
//			fmt.Println(name, result.ModelSHA256, result.Warnings) // the same model as that of Fit
//		})
//		join = []string{<-address}
//	}
//	nodes.Wait()
//
// On separate machines, also set Bind, such as ":7946", and the same Secret in [Config.Gossip], and list the address of
// any node in Join.
//
// To follow a run, add an [Observer]. Package [github.com/dlnode/dlnode/train/report] documents the fields of [Result],
// [Epoch] and [Line]. Package [github.com/dlnode/dlnode/tune/search] runs a hyperparameter search.
package train
