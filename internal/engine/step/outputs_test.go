package step

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// severalOutputs predicts a numeric and a categorical column of a table.
const severalOutputs = `
data: {csv: {path: %s, targets: [price, kind]}}
model:
  - dense: {units: 8, activation: tanh, name: trunk}
  - dense: {units: 1, name: price}
  - dense: {units: 3, activation: softmax, name: kind, inputs: trunk}
outputs:
  - {layer: price, loss: mse, loss_weight: 0.25, metrics: [mae]}
  - {layer: kind, loss: %s_crossentropy, metrics: [accuracy, confusion_matrix]}
batch: {global: 16, microbatch: 4}
optimizer: {adam: 0.02}
epochs: 50
validation: 0.25
early_stopping: {monitor: val_kind_accuracy, patience: 50, restore_best: true}
`

// openOutputs opens the task of a job on a table of homes.
func openOutputs(t *testing.T, text string, args ...any) (*Task, error) {
	t.Helper()
	table := "area,price,kind\n"
	for i := range 120 {
		area := 30 + 7*i%150
		table += fmt.Sprintf("%d,%d,%s\n", area, 3000*area+1000*(i%5), []string{"flat", "house", "villa"}[area/61])
	}
	return openTask(t, parseJob(t, text, append([]any{writeTemp(t, "homes.csv", table)}, args...)...))
}

func TestAClassificationLossRejectsANumericTarget(t *testing.T) {
	for _, loss := range []string{"sparse_categorical_crossentropy", "binary_crossentropy"} {
		_, err := openOutputs(t, `
data: {csv: {path: %s, target: price}}
model: [{dense: {units: 8, name: trunk}}, {dense: {units: 1, name: amount}}, {dense: {units: 3, activation: softmax, name: sort, inputs: trunk}}]
outputs: [{layer: amount, loss: mse}, {layer: sort, loss: %s}]
`, loss)
		if want := "job.yaml:4: outputs[1].loss: " + loss + " is a classification loss, but price is numeric"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestSeveralOutputsLearnTheirColumns(t *testing.T) {
	t.Parallel()
	for _, loss := range []string{"sparse_categorical", "categorical"} {
		task := must(openOutputs(t, severalOutputs, loss))(t)
		fit := must(Fit(t.Context(), task, 1, nil))(t)
		other, err := Fit(t.Context(), task, 3, nil)
		if err != nil || other.Model != fit.Model {
			t.Errorf("3 threads made another model: %v", err)
		}
		if got, want := strings.Join(task.Scalars(), " "), "loss price_loss price_mean_absolute_error kind_loss kind_accuracy"; got != want {
			t.Errorf("reported are %s, want %s", got, want)
		}
		e := must(task.Evaluate(t.Context(), fit.Params, task.Validation))(t)
		if sum := e.Scalars[1]/4 + e.Scalars[3]; math.Abs(e.Scalars[0]-sum) > 1e-6 {
			t.Errorf("the loss is %v, want %v", e.Scalars[0], sum)
		}
		if e.Scalars[4] < 0.8 || len(e.Confusion) != 3 || !slices.Equal(task.ClassNames(), []string{"flat", "house", "villa"}) {
			t.Errorf("accuracy %v, confusion matrix %v of %v", e.Scalars[4], e.Confusion, task.ClassNames())
		}
		checkPredictions(t, task, fit, e.Scalars[2])
	}
}

// checkPredictions checks that a model built from a checkpoint alone gives the mean absolute error that was reported, in the
// unit of the column.
func checkPredictions(t *testing.T, task *Task, fit *Fitted, reported float64) {
	t.Helper()
	snap := Snapshot(task, task.Start())
	if err := tensors.Copy(snap.Model, tensors.Of(task.Model, "", fit.Params)); err != nil {
		t.Fatal(err)
	}
	stored := must(checkpoint.Unmarshal(checkpoint.Marshal(snap)))(t)
	p := must(inference.NewPredictor(stored, task.Train.Info().Input))(t)
	about := must(dataset.DecodePreprocessing(stored.Data))(t)
	x, y := inputs(t, task.Validation)
	out := must(p.Predict(t.Context(), x))(t)
	price, kind := p.Outputs()[0], p.Outputs()[1]
	sum, n, width := 0.0, task.Validation.Len(), len(y)/task.Validation.Len()
	for i := range n {
		row := out[i*4 : (i+1)*4]
		got, want := price.Of(row), []float32{y[i*width]}
		about.RestoreLabel("price", got)
		about.RestoreLabel("price", want)
		sum += math.Abs(float64(got[0] - want[0]))
		if c := kind.Choices(row, 3); len(c) != 3 || c[0].Probability < 1./3 {
			t.Fatalf("sample %d: classes %v", i, c)
		}
	}
	if mean := sum / float64(n); math.Abs(mean/reported-1) > 1e-3 || mean > 60_000 {
		t.Errorf("the mean absolute error is %v by the predictions, but %v is reported", mean, reported)
	}
	if price.Name != "price" || kind.Label.ClassNames[2] != "villa" || p.Choices(out[:4], 1) != nil {
		t.Errorf("outputs %v", p.Outputs())
	}
}
