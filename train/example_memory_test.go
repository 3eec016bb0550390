package train_test

import (
	"context"
	"fmt"
	"log"
	"math/rand/v2"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/train"
)

// Train a classifier on slices, then evaluate it and predict.
func Example_dataInMemory() {
	ctx := context.Background()

	// 1000 points in a square: class 1 inside a circle, class 0 outside.
	random := rand.New(rand.NewPCG(1, 2))
	var x [][]float32
	var y []int
	for range 1000 {
		a, b := 2*random.Float32()-1, 2*random.Float32()-1
		x = append(x, []float32{a, b})
		if a*a+b*b < 0.6 {
			y = append(y, 1)
		} else {
			y = append(y, 0)
		}
	}
	points, err := dataset.FromSlices(x, y, 2)
	if err != nil {
		log.Fatal(err)
	}

	// The fields are those of a job file.
	j := job.Default()
	j.Model = []job.Section{nn.NewDense(16, "relu"), nn.NewDense(16, "relu"), nn.NewDense(2, "softmax")}
	j.Loss, j.Metrics = "sparse_categorical_crossentropy", []string{"accuracy"}
	j.Batch = job.Batch{Global: 32, Microbatch: 8}
	j.Epochs = 30

	samples, test := dataset.Slice(points, 0, 800), dataset.Slice(points, 800, 1000)
	task, err := train.NewTask(j, samples, test)
	if err != nil {
		log.Fatal(err)
	}
	model, err := train.Fit(ctx, task, 0, func(e train.Epoch) {
		if e.Epoch%10 == 0 {
			fmt.Printf("epoch %d: %s %.4f\n", e.Epoch, task.Scalars(), e.Train)
		}
	})
	if err != nil {
		log.Fatal(err)
	}

	scores, err := task.Evaluate(ctx, model.Params, test)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("test: %s %.4f\n", task.Scalars(), scores.Scalars)

	probabilities, err := task.Predict(ctx, model.Params, []float32{0, 0, 0.9, 0.9}) // two points
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("the middle: %.3f, a corner: %.3f\n", probabilities[:2], probabilities[2:])
	// Output:
	// epoch 10: [loss accuracy] [0.4896 0.7937]
	// epoch 20: [loss accuracy] [0.2330 0.9550]
	// epoch 30: [loss accuracy] [0.1326 0.9725]
	// test: [loss accuracy] [0.1393 0.9900]
	// the middle: [0.027 0.973], a corner: [0.999 0.001]
}
