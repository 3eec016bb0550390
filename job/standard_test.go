package job

import (
	"bytes"
	"errors"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

func examples(t *testing.T) []string {
	t.Helper()
	paths, err := filepath.Glob("../examples/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no examples: %v", err)
	}
	return paths
}

// shapes has the data sets of the examples, with labels as their outputs learn them.
var shapes = map[string]dataset.Info{
	"mnist":            {Input: []int{28, 28}, Target: 1, Classes: 10},
	"imdb":             {Input: []int{200}, Target: 1, Classes: 2},
	"text_folder":      {Input: []int{128}, Target: 1, Classes: 2},
	"cats_vs_dogs":     {Input: []int{150, 150, 3}, Target: 1, Classes: 2},
	"tiny_shakespeare": {Input: []int{64}, Target: 64, Classes: 65, Sequence: true},
	"csv": {
		Input: []int{96*96*3 + 5}, Inputs: []dataset.Part{{Name: "photo", Shape: []int{96, 96, 3}}, {Name: "table", Shape: []int{5}}},
		Target: 2, Labels: []dataset.Label{{Name: "price", Len: 1}, {Name: "kind", Len: 1, Classes: 3}},
	},
}

func TestEveryExampleCanBeBuilt(t *testing.T) {
	for _, path := range examples(t) {
		j, err := Load(path)
		if err != nil {
			t.Error(err)
			continue
		}
		shape, ok := shapes[j.Data.Kind()]
		if !ok {
			t.Fatalf("%s: the test has no shape for %s", path, j.Data.Kind())
		}
		network, err := j.NetworkFor(shape)
		if err != nil {
			t.Error(err)
		}
		model, err := nn.Build(network, shape.Input, nn.Target{Len: shape.Target, Classes: shape.Classes, Sequence: shape.Sequence})
		if err != nil {
			t.Errorf("%s: %v", path, err)
			continue
		}
		if !strings.Contains(model.Table(), "trainable") {
			t.Errorf("%s: the model's summary has no parameters:\n%s", path, model.Table())
		}
		if units := j.Batch.Microbatches(); units < 4 {
			t.Errorf("%s: %d microbatches a step, want some for four nodes", path, units)
		}
		var (
			_ optim.Spec   = j.Optimizer
			_ dataset.Spec = j.Data
		)
	}
}

func TestEveryExampleIsShownAndRestored(t *testing.T) {
	for _, path := range examples(t) {
		want, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		var text bytes.Buffer
		if err := want.Show(&text); err != nil {
			t.Fatal(err)
		}
		got, err := Parse("shown.yaml", text.Bytes())
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(Job{})); diff != "" {
			t.Errorf("%s: %s", path, diff)
		}
		maths, err := Restore(want.Canonical())
		if err != nil {
			t.Fatal(err)
		}
		if lines := Diff(want.Canonical(), maths.Canonical()); lines != nil {
			t.Errorf("%s: %v", path, lines)
		}
	}
}

func TestTheWideExampleHasWorkForEightNodes(t *testing.T) {
	j, err := Load("../examples/mnist-mlp-wide.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if n := j.Batch.Microbatches(); n < 12 {
		t.Errorf("%d microbatches, want at least 12", n)
	}
}

// Show omits some fields that are zero, so their defaults have to be zero.
func TestDefaultsOfSectionsSurviveShow(t *testing.T) {
	reg := Standard()
	for path, family := range map[string]Family{"data": reg.Datasets, "model[0]": reg.Layers, "optimizer": reg.Optimizers} {
		for _, kind := range family.Kinds() {
			s, ok := family.New(kind)
			if !ok || s.Kind() != kind {
				t.Errorf("%s: %q is listed but not made", path, kind)
				continue
			}
			zero := fieldsOf(reflect.New(indirect(s).Type()).Elem())
			for i, f := range fieldsOf(indirect(s)) {
				if zero[i].omitEmpty && !f.omitEmpty {
					t.Errorf("%s.%s.%s is omitted when zero, but its default is not zero", path, kind, f.name)
				}
			}
		}
	}
}

func TestErrorsInSectionsHaveTheirLine(t *testing.T) {
	_, err := Parse("job.yaml", []byte(`data:
  synthetic:
    classes: 1
model:
  - dense:
      units: 0
  - dense: {units: 10, activation: relo}
  - dropout: {rate: 1}
  - activation: {kind: mish}
loss: msle
optimizer:
  adam:
    learning_rate: {schedule: step, decay_steps: 10}
    beta_1: 1
    epsilon: -1
`))
	if err == nil {
		t.Fatal("no error")
	}
	text := strings.ReplaceAll(err.Error(), field.Either(nn.Activations()), "ACTIVATIONS")
	golden(t, "mistakes.txt", []byte(text+"\n"))
}

func TestBlameAddsTheLine(t *testing.T) {
	j := parse(t, small)
	cause := errors.New("got samples of shape [28 28], want one axis")
	err := j.Blame("model[1]", cause)
	if got, want := err.Error(), "job.yaml:5: model[1]: "+cause.Error(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if !errors.Is(err, cause) || j.Blame("model[1]", nil) != nil {
		t.Error("the cause is lost, or made up")
	}
	if got := testRegistry().Default().Blame("data", cause).Error(); got != "data: "+cause.Error() {
		t.Errorf("without a file: %q", got)
	}
}

func TestNetworkNamesLayersOfOtherPackages(t *testing.T) {
	_, err := parse(t, small).Network()
	if err == nil || err.Error() != "model[0]: *job.flatten_ is not a layer type from package nn" {
		t.Errorf("got %v", err)
	}
}

func TestModeAutoDependsOnTheMetric(t *testing.T) {
	for monitor, want := range map[string]bool{
		"loss": false, "val_loss": false, "val_accuracy": true, "val_auc": true, "recall_macro": true, "val_f1_score_weighted": true,
		"precision": true, "val_mean_absolute_error": false, "mean_squared_error": false, "sparse_top_k_categorical_accuracy": true,
	} {
		e, r := &EarlyStopping{Monitor: monitor, Mode: "auto"}, &ReduceOnPlateau{Monitor: monitor, Mode: "auto"}
		if e.Maximizes() != want || r.Maximizes() != want {
			t.Errorf("%s: greater is better: %v and %v, want %v", monitor, e.Maximizes(), r.Maximizes(), want)
		}
	}
	if e := (&EarlyStopping{Monitor: "val_auc", Mode: "min"}); e.Maximizes() {
		t.Error("mode min maximizes")
	}
}

func TestAConfusionMatrixCannotBeMonitored(t *testing.T) {
	_, err := Parse("job.yaml", []byte(`data: synthetic
model:
  - dense: {units: 4, activation: softmax}
loss: sparse_categorical_crossentropy
metrics: [confusion_matrix, auc]
validation: {split: 0.2}
early_stopping: {monitor: val_confusion_matrix}
`))
	want := `job.yaml:7: early_stopping.monitor: "val_confusion_matrix" is not allowed (want val_loss, val_auc, loss or auc)`
	if err == nil || err.Error() != want {
		t.Errorf("got %v,\nwant %s", err, want)
	}
}
