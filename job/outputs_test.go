package job

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const severalOutputs = `data: {csv: {path: a.csv, targets: [Sale Price, kind]}}
model: [{dense: {units: 4, name: trunk}}, {dense: {units: 1, name: sale_price}}, {dense: {units: 3, activation: softmax, name: kind, inputs: trunk}}]
outputs:
  - {layer: sale_price, loss: mse, metrics: [mae]}
  - {layer: kind, loss: sparse_categorical_crossentropy, loss_weight: 2, metrics: [accuracy, confusion_matrix]}
validation: 0.2
early_stopping: {monitor: val_kind_accuracy}
`

func TestAJobHasSeveralOutputs(t *testing.T) {
	j, err := Parse("job.yaml", []byte(severalOutputs))
	if err != nil {
		t.Fatal(err)
	}
	want := []Output{
		{Layer: "sale_price", Loss: "mean_squared_error", LossWeight: 1, Metrics: []string{"mean_absolute_error"}},
		{Layer: "kind", Loss: "sparse_categorical_crossentropy", LossWeight: 2, Metrics: []string{"accuracy", "confusion_matrix"}},
	}
	if diff := cmp.Diff(want, j.Outputs); diff != "" {
		t.Error(diff)
	}
	if !j.EarlyStopping.Maximizes() || Increases("val_kind_loss") {
		t.Error("more accuracy, or less loss, is no improvement")
	}
	var shown strings.Builder
	if err := j.Show(&shown); err != nil {
		t.Fatal(err)
	}
	again, err := Parse("shown.yaml", []byte(shown.String()))
	if err != nil || !cmp.Equal(again.Canonical(), j.Canonical()) {
		t.Errorf("%v: what is shown is another job:\n%s", err, shown.String())
	}
	stored, err := Restore(j.Canonical())
	if err != nil || !cmp.Equal(stored.Outputs, want) {
		t.Errorf("%v: stored as %v", err, stored)
	}
}

func TestMistakesInOutputsAreNamed(t *testing.T) {
	for _, c := range []struct{ from, to, want string }{
		{"validation: 0.2", "validation: 0.2\nloss: mse\nmetrics: [mae]\nclass_weight: [1, 2]", `job.yaml:7: loss: "mean_squared_error" is not allowed (want none when outputs is set; set it for each output)
job.yaml:8: metrics: ["mean_absolute_error"] is not allowed (want none when outputs is set; set it for each output)
job.yaml:9: class_weight: [1, 2] is not allowed (want none when outputs is set; set it for each output)`},
		{"loss: mse", "loss: mse, label_smoothing: 0.1", "job.yaml:4: outputs[0].label_smoothing: 0.1 is not allowed (want 0, or a fraction below 1 with a cross-entropy loss)"},
		{"loss_weight: 2", "class_weight: [1, -2]", "job.yaml:5: outputs[1].class_weight[1]: -2 is not allowed (want a number of at least 0)"},
		{"layer: kind", "layer: sale_price", `job.yaml:5: outputs[1].layer: "sale_price" is not allowed (want each layer once)`},
		{"loss_weight: 2", "loss_weight: 0", "job.yaml:5: outputs[1].loss_weight: 0 is not allowed (want a number above 0)"},
		{"[mae]", "[mae, confusion_matrix]", `job.yaml:5: outputs[1].metrics: "confusion_matrix" is not allowed (want at most one output with this metric)`},
		{"loss: mse, ", "", "job.yaml:4: outputs[0].loss: missing"},
		{"kind]}", "sort]}", `job.yaml:5: outputs[1].layer: "kind" is not allowed (want the name of a target column, or set target: data.csv.targets has Sale Price, sort; if the table has a column kind, write targets: [Sale Price, sort, kind])`},
		{"metrics: [mae]", "target: size", `job.yaml:4: outputs[0].target: "size" is not allowed (want a target column`},
		{"targets: [Sale Price, kind]", "target: Sale Price", `job.yaml:5: outputs[1].layer: "kind" is not allowed (want the name of a target column, or set target: data.csv.targets has Sale Price; if the table has a column kind, write targets: [Sale Price, kind])`},
		{"kind]}", "kind, area]}", "job.yaml:1: data.csv.targets: no output predicts area (add "},
		{"[Sale Price, kind]", "Sale Price, kind", "job.yaml:1: data.csv.kind: unknown field (want a list in brackets: targets: [Sale Price, kind])"},
		{"val_kind_accuracy", "val_accuracy", "val_sale_price_mean_absolute_error, val_kind_loss, val_kind_accuracy, loss, "},
	} {
		_, err := Parse("job.yaml", []byte(strings.Replace(severalOutputs, c.from, c.to, 1)))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s:\n got %v\nwant %s", c.to, err, c.want)
		}
	}
}
