package train_test

import (
	"context"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/train"
)

// housesJob is a job file for the table that writeHouses writes.
const housesJob = `
data: {csv: {path: houses.csv, target: price}}
model: [dense: {units: 16, activation: relu}, dense: {units: 1}]
loss: mean_squared_error
optimizer: {adam: {learning_rate: 0.01}}
batch: 16
epochs: 10
`

// writeHouses writes houses.csv to a new temporary directory. A house costs 50,000 per room, and 80,000 more in Bonn.
func writeHouses() (dir string) {
	table := "rooms,town,price\n"
	for i := range 200 {
		rooms, town := 1+i%7, i%2
		table += fmt.Sprintf("%d,%s,%d\n", rooms, []string{"Ulm", "Bonn"}[town], 50000*rooms+80000*town+i)
	}
	dir, err := os.MkdirTemp("", "houses")
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "houses.csv"), []byte(table), 0o644)
	}
	if err != nil {
		log.Fatal(err)
	}
	return dir
}

// Train a regression model on a CSV file, resume for more epochs, and predict the price for one row.
func Example() {
	ctx, dir := context.Background(), writeHouses()
	defer os.RemoveAll(dir)
	j, err := job.Parse("houses.yaml", []byte(housesJob)) // or job.Load
	if err != nil {
		log.Fatal(err)
	}
	cfg := train.Config{Job: j, Dir: filepath.Join(dir, "run"), Data: dataset.Env{Dir: dir, CacheDir: dir}}
	result, err := train.Run(ctx, cfg)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("finished at step", result.Step)

	j.Epochs = 30
	cfg.Line = func(l train.Line) {
		if l.Epoch != nil && l.Epoch.Epoch%10 == 0 {
			fmt.Println("epoch", l.Epoch.Epoch, "of", l.Epoch.Epochs)
		}
	}
	if result, err = train.Run(ctx, cfg); err != nil {
		log.Fatal(err)
	}
	fmt.Println("finished at step", result.Step)

	model, err := infer.Load(cfg.Dir)
	if err != nil {
		log.Fatal(err)
	}
	p, err := model.Predict(ctx, infer.Row{"rooms": 3, "town": "Bonn"})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("price: %.0f thousand\n", p.Values[0]/1000)
	// Output:
	// finished at step 130
	// epoch 20 of 30
	// epoch 30 of 30
	// finished at step 390
	// price: 231 thousand
}

// Observers are independent of each other. Here one prints the loss, and another the size of the model.
func ExampleObserver() {
	dir := writeHouses()
	defer os.RemoveAll(dir)
	j, err := job.Parse("houses.yaml", []byte(housesJob))
	if err != nil {
		log.Fatal(err)
	}
	loss := train.Observer{Epoch: func(e train.EpochState) {
		if e.Epoch.Epoch%5 == 0 {
			fmt.Printf("epoch %d: loss %.4f\n", e.Epoch.Epoch, e.Task.Monitored(e.Epoch, "loss"))
		}
	}}
	size := train.Observer{Task: func(t *train.Task) { fmt.Println(len(t.Model.Tensors()), "tensors") }}
	cfg := train.Config{Job: j, Dir: filepath.Join(dir, "run"), Data: dataset.Env{Dir: dir, CacheDir: dir}}
	cfg.Observers = []train.Observer{loss, size}
	if _, err := train.Run(context.Background(), cfg); err != nil {
		log.Fatal(err)
	}
	// Output:
	// 4 tensors
	// epoch 5: loss 0.0033
	// epoch 10: loss 0.0013
}

// Fit trains in memory, without a job file, a run directory or a cluster.
func ExampleFit() {
	data := &dataset.Synthetic{Samples: 600, TestSamples: 200, Features: 8, Classes: 3, Seed: 1}
	samples, test, err := data.Generate()
	if err != nil {
		log.Fatal(err)
	}
	adam, _ := optim.NewSpec("adam")

	j := job.Default()
	j.Data = data
	j.Model = []job.Section{nn.NewDense(32, "relu"), nn.NewDropout(0.1), nn.NewDense(3, "softmax")}
	j.Loss, j.Metrics = "sparse_categorical_crossentropy", []string{"accuracy"}
	j.Optimizer = adam
	j.Batch = job.Batch{Global: 32, Microbatch: 8}
	j.Epochs = 40

	task, err := train.NewTask(j, samples, test)
	if err != nil {
		log.Fatal(err)
	}
	fit, err := train.Fit(context.Background(), task, 2, nil)
	if err != nil {
		log.Fatal(err)
	}
	scores, err := task.Evaluate(context.Background(), fit.Params, test)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d steps, test accuracy %.2f\n", fit.Steps, scores.Scalars[1])
	// Output: 760 steps, test accuracy 0.92
}

// FitStates shows the parameters, the last gradient and the predictions of each epoch.
func ExampleFitStates() {
	data := &dataset.Synthetic{Samples: 300, TestSamples: 1, Features: 4, Classes: 2, Seed: 1}
	samples, _, err := data.Generate()
	if err != nil {
		log.Fatal(err)
	}
	j := job.Default()
	j.Loss, j.Epochs = "sparse_categorical_crossentropy", 2
	j.Model = []job.Section{nn.NewDense(16, "relu"), nn.NewDense(2, "softmax")}
	task, err := train.NewTask(j, samples, nil)
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	_, err = train.FitStates(ctx, task, 0, func(e train.EpochState) {
		for _, t := range e.Tensors() {
			fmt.Println(e.Epoch.Epoch, t.Layer, t.Name, t.Shape, len(t.Data), len(t.Gradient))
		}
		if y, err := e.Predictor().Predict(ctx, []float32{1, 0, 0, 0}); err != nil || len(y) != 2 {
			log.Fatal(y, err)
		}
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// 1 dense kernel [4 16] 64 64
	// 1 dense bias [16] 16 16
	// 1 dense_1 kernel [16 2] 32 32
	// 1 dense_1 bias [2] 2 2
	// 2 dense kernel [4 16] 64 64
	// 2 dense bias [16] 16 16
	// 2 dense_1 kernel [16 2] 32 32
	// 2 dense_1 bias [2] 2 2
}

// Save the result of Fit as a checkpoint, which package infer and the dlnode command can load.
func ExampleFitted_Snapshot() {
	dir, err := os.MkdirTemp("", "example")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	data := &dataset.Synthetic{Samples: 300, TestSamples: 1, Features: 4, Classes: 2, Seed: 1}
	samples, _, err := data.Generate()
	if err != nil {
		log.Fatal(err)
	}
	j := job.Default()
	j.Loss, j.Epochs = "sparse_categorical_crossentropy", 20
	j.Model = []job.Section{nn.NewDense(16, "relu"), nn.NewDense(2, "softmax")}
	task, err := train.NewTask(j, samples, nil)
	if err != nil {
		log.Fatal(err)
	}
	fit, err := train.Fit(context.Background(), task, 0, nil)
	if err != nil {
		log.Fatal(err)
	}

	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := store.Save(fit.Snapshot()); err != nil {
		log.Fatal(err)
	}
	model, err := infer.Load(dir)
	if err != nil {
		log.Fatal(err)
	}
	p, err := model.Predict(context.Background(), infer.Values([]float32{1, 0, 0, 0}))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(len(p.Classes), "classes after", model.Step, "steps")
	// Output: 2 classes after 60 steps
}
