package job

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

func literal(layers ...Section) *Job {
	j := Default()
	j.Model = append(layers, nn.NewDense(1, "linear"))
	j.Loss = "mse"
	return j
}

func TestALiteralGetsTheDefaultsOfAFile(t *testing.T) {
	build := func() *Job {
		return &Job{Maths: Maths{
			Model:           []Section{nn.NewResidual(nn.NewDense(2, "")), &nn.MaxPooling2D{}},
			Data:            &dataset.Synthetic{Samples: 10},
			Loss:            "mse",
			Optimizer:       &optim.AdamW{LearningRate: optim.Schedule{Initial: 0.5}},
			Batch:           Batch{Global: 64},
			Sync:            &Sync{},
			Validation:      &Validation{},
			EarlyStopping:   &EarlyStopping{Patience: 2},
			ReduceOnPlateau: &ReduceOnPlateau{Factor: 0.5},
		}}
	}
	want, err := Parse("job", []byte(`{seed: 0, model: [residual: {layers: [dense: 2]}, max_pooling2d],
		data: {synthetic: {samples: 10}}, loss: mse, optimizer: {adamw: 0.5}, batch: 64, sync: {}, validation: {},
		early_stopping: 2, reduce_on_plateau: {factor: 0.5}, checkpoint: {every_steps: 0, keep: 0}}`))
	if err != nil {
		t.Fatal(err)
	}
	j := build()
	got, warnings, err := j.Complete()
	if err != nil || len(warnings) != 1 || !strings.HasPrefix(warnings[0], "checkpoint: every_steps is 0") {
		t.Fatal(warnings, err)
	}
	if diff := Diff(got.Canonical(), want.Canonical()); len(diff) > 0 || got.Running != want.Running {
		t.Errorf("differences from the file: %q, with %+v", diff, got.Running)
	}
	if !reflect.DeepEqual(j, build()) {
		t.Error("the literal was modified")
	}
}

func TestAJobFileIsComplete(t *testing.T) {
	files, err := filepath.Glob("../examples/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		j, err := Load(file)
		if err != nil && strings.Contains(err.Error(), "search file") {
			continue
		}
		if got, warnings, invalid := j.Complete(); got != j || warnings != nil || invalid != nil {
			t.Errorf("%s: changed: %v, warnings: %q, errors: %v", file, got != j, warnings, errors.Join(err, invalid))
		}
	}
}

func TestZerosOfAValidLiteralAreKeptAndNamed(t *testing.T) {
	frozen := nn.Dense{Units: 2, Activation: "relu", KernelInitializer: "ones", BiasInitializer: "zeros"}
	j := literal(&frozen)
	j.Optimizer = &optim.Adam{LearningRate: optim.Constant(1), Beta2: 0.5, Epsilon: 1}
	got, warnings, err := j.Complete()
	want := []string{
		"model[0].dense: use_bias is false instead of true, and trainable is false instead of true, " +
			"so the layer is frozen; for the defaults, start from nn.NewDense",
		"optimizer.adam: beta_1 is 0 instead of 0.9; for the defaults, start from optim.NewAdam",
	}
	if err != nil || !slices.Equal(warnings, want) || !bytes.Equal(got.Canonical(), j.Named().Canonical()) {
		t.Errorf("got %q, %v\nwant the same job and %q", warnings, err, want)
	}
}

func TestAdvisedConstructorsExist(t *testing.T) {
	files, err := filepath.Glob("../[no][np]*/*.go") // nn and optim
	if err != nil {
		t.Fatal(err)
	}
	var code []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		code = append(code, text...)
	}
	for _, family := range []Family{Standard().Layers, Standard().Optimizers} {
		for _, kind := range family.Kinds() {
			s, _ := family.New(kind)
			name := regexp.MustCompile(`New\w+`).FindString(constructorOf(s))
			if !isCustom(s) && !bytes.Contains(code, []byte("func "+name+"(")) {
				t.Errorf("%s: there is no %s", kind, name)
			}
		}
	}
}

func TestBrokenLayersAreRejected(t *testing.T) {
	loop := nn.NewResidual()
	loop.Layers = []nn.LayerSpec{loop, loop}
	for want, layer := range map[string]Section{
		"model[0]: nil":           (*nn.Dense)(nil),
		"residual.layers[0]: nil": nn.NewResidual(nil),
		"contains itself":         loop,
		"not a layer":             optim.NewSGD(1),
		"start from nn.NewDense":  &nn.Dense{Units: 8, Activation: "relu"},
	} {
		if _, _, err := literal(layer).Complete(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func TestAJobThatCannotBeReadBackIsRejected(t *testing.T) {
	j := literal()
	j.EarlyStopping = &EarlyStopping{MinDelta: math.Inf(1)}
	if _, _, err := j.Complete(); err == nil || !strings.Contains(err.Error(), "min_delta: cannot be saved") {
		t.Errorf("got the error %v", err)
	}
}

// untaggedLayer is a custom layer that is not registered.
type untaggedLayer struct {
	nn.Custom `yaml:",inline"`
	MaxValue  float32
}

func (*untaggedLayer) Kind() string                         { return "untagged" }
func (*untaggedLayer) Validate() error                      { return nil }
func (*untaggedLayer) Function([]int) (*nn.Function, error) { return nil, errors.ErrUnsupported }

func TestRunsOfVersion8KeepTheirFingerprints(t *testing.T) {
	j := literal(&untaggedLayer{nn.NewCustom(), 5})
	j.EarlyStopping = &EarlyStopping{Monitor: "loss"}
	j.Batch.Global = 16
	j, warnings, err := j.Complete()
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "nn.RegisterLayer") {
		t.Fatal(warnings, err)
	}
	parts := map[int][]string{
		8: {`"mode":""`, `"microbatch":32`, `"untagged":{"name":""}`},
		9: {`"mode":"auto"`, `"microbatch":16`, `"untagged":{"max_value":5,"name":""}`},
	}
	for _, version := range []int{9, 8, 9} {
		j.Resume(version)
		for _, part := range parts[version] {
			if !bytes.Contains(j.Canonical(), []byte(part)) {
				t.Errorf("version %d: no %s in %s", version, part, j.Canonical())
			}
		}
	}
	old := literal().Named()
	old.Numerics = 8
	old.EarlyStopping = &EarlyStopping{Monitor: "loss"}
	if _, err := Restore(old.Canonical()); err != nil {
		t.Error(err)
	}
}

func TestAJobWithoutDataIsShownAndParsedAgain(t *testing.T) {
	var text bytes.Buffer
	if err := literal().Show(&text); err != nil {
		t.Fatal(err)
	}
	if j, err := Parse("job", text.Bytes()); err != nil || j.Data != nil {
		t.Errorf("%v for\n%s", err, &text)
	}
}

func TestAJobThatIsTooLargeToLoadIsNamed(t *testing.T) {
	j := literal()
	j.ClassWeight = make([]float64, maxValues)
	_, warnings, err := j.Complete()
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "cannot be loaded") {
		t.Error(warnings, err)
	}
}

func TestLoggersAndAtomicCountersAreNotFingerprinted(t *testing.T) {
	type watched struct {
		untaggedLayer
		Log   *slog.Logger
		Out   io.Writer
		Calls atomic.Int64
	}
	used := &watched{Log: slog.Default(), Out: io.Discard}
	used.Calls.Add(1)
	if diff := Diff(literal(&watched{}).Canonical(), literal(used).Canonical()); len(diff) > 0 {
		t.Error(diff)
	}
}
