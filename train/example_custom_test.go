package train_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/train"
)

// Gate is a layer that multiplies each value by its own weight and by Factor.
type Gate struct {
	nn.Custom `yaml:",inline"` // name, inputs and trainable
	Factor    float64          `yaml:"factor"`
}

func (*Gate) Kind() string { return "gate" }

func (g *Gate) Validate() error {
	if g.Factor == 0 {
		return errors.New("factor: must not be 0")
	}
	return nil
}

// Function returns the forward and backward pass for samples of the given shape.
func (g *Gate) Function(shape []int) (*nn.Function, error) {
	factor := float32(g.Factor)
	return &nn.Function{
		Output:  shape,
		Weights: []nn.WeightSpec{{Name: "scale", Shape: shape, Initializer: "ones"}},
		Forward: func(w [][]float32, x, y []float32) {
			for i, v := range x {
				y[i] = float32(float32(v*w[0][i]) * factor)
			}
		},
		Backward: func(w [][]float32, x, y, dy, dx []float32, grads [][]float32) {
			for i, d := range dy {
				if grads != nil { // nil for trainable: false
					grads[0][i] += float32(float32(d*x[i]) * factor)
				}
				if dx != nil { // nil if no earlier layer is trainable
					dx[i] = float32(float32(d*w[0][i]) * factor)
				}
			}
		},
	}, nil
}

// Signs is an optimizer that moves each weight by the sign of its momentum.
type Signs struct {
	LearningRate optim.Schedule `yaml:"learning_rate"`
}

func (*Signs) Kind() string           { return "signs" }
func (*Signs) Validate() error        { return nil }
func (s *Signs) Rate() optim.Schedule { return s.LearningRate }
func (*Signs) Slots() []string        { return []string{"momentum"} }

func (*Signs) Update(params, grads []float32, slots [][]float32, rate float64, step uint64) {
	for i, g := range grads {
		m := float32(0.9*slots[0][i]) + float32(0.1*g)
		slots[0][i] = m
		if m > 0 {
			params[i] -= float32(rate)
		} else if m < 0 {
			params[i] += float32(rate)
		}
	}
}

const customJob = `
data: {synthetic: {samples: 600, test_samples: 200, features: 8, classes: 2}}
model: [{dense: {units: 16, activation: tanh}}, {gate: {factor: 1.5}}, {dense: {units: 1}}]
loss: pseudo_huber
metrics: [within_half]
optimizer: {signs: {learning_rate: 0.003}}
batch: {global: 32, microbatch: 8}
epochs: 20
`

// Register a layer, a loss, a metric and an optimizer, and name them in a job.
func Example_customComponents() {
	nn.RegisterLayer(func() nn.CustomLayer { return &Gate{Custom: nn.NewCustom(), Factor: 1} })
	nn.RegisterLoss("pseudo_huber", nn.CustomLoss{
		Value: func(p, y []float32) float64 {
			e := float64(p[0]) - float64(y[0])
			return math.Sqrt(1+float64(e*e)) - 1
		},
		Gradient: func(p, y, d []float32) {
			e := float64(p[0]) - float64(y[0])
			d[0] = float32(e / math.Sqrt(1+float64(e*e)))
		},
	})
	nn.RegisterMetric("within_half", true, func(p, y []float32) float64 {
		if math.Abs(float64(p[0])-float64(y[0])) < 0.5 {
			return 1
		}
		return 0
	})
	optim.Register(func() optim.Custom { return &Signs{LearningRate: optim.Constant(0.001)} })

	ctx := context.Background()
	j, err := job.Parse("job", []byte(customJob))
	if err != nil {
		log.Fatal(err)
	}
	samples, test, err := train.OpenData(ctx, j, dataset.Env{})
	if err != nil {
		log.Fatal(err)
	}
	task, err := train.NewTask(j, samples, test)
	if err != nil {
		log.Fatal(err)
	}
	model, err := train.Fit(ctx, task, 0, nil)
	if err != nil {
		log.Fatal(err)
	}
	scores, err := task.Evaluate(ctx, model.Params, test)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("test: %s %.4f\n", task.Scalars(), scores.Scalars)
	// Output:
	// test: [loss within_half] [0.0217 0.9650]
}
