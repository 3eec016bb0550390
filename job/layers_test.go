package job

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dlnode/dlnode/nn"
)

// everyLayer has a job with all kinds of layers, nested ones and short forms too.
const everyLayer = `data: {synthetic: {features: 12}}
model:
  - reshape: {target_shape: [4, 3, -1]}
  - rescaling: 2
  - normalization: {mean: 0.5, variance: [2]}
  - zero_padding2d: 1
  - zero_padding2d: {padding: [1, 0]}
  - cropping2d: {cropping: [[1, 1], [2, 0]]}
  - conv2d: {filters: 4, kernel_size: 3, strides: [1, 2], padding: same, activation: swish, kernel_regularizer: {l2: 0.01}}
  - conv2d: {filters: 4, kernel_size: 3, padding: same, dilation_rate: 2, groups: 2}
  - prelu: {shared_axes: [1, 2]}
  - batch_normalization: {trainable: false}
  - spatial_dropout2d: {rate: 0.1}
  - max_pooling2d
  - average_pooling2d: {pool_size: 1, strides: 1}
  - residual:
      layers:
        - conv2d: {filters: 4, kernel_size: 1}
        - layer_normalization
      shortcut:
        - conv2d: {filters: 4, kernel_size: [1, 1], use_bias: false}
  - concat:
      branches:
        - []
        - [{conv2d: {filters: 2, kernel_size: 1}}, {activation: {kind: elu}}]
  - reshape: {target_shape: [-1, 3]}
  - bidirectional: {layer: {lstm: {units: 3, return_sequences: true, recurrent_dropout: 0.5}}, merge_mode: sum}
  - gru: {units: 4}
  - dense: {units: 4, activation: softmax, bias_initializer: constant(0.5)}
loss: sparse_categorical_crossentropy
label_smoothing: 0.1
class_weight: [1, 1, 2, 0.5]
validation: {split: 0.2}
reduce_on_plateau: {factor: 0.5, patience: 2}
optimizer: {lamb: {learning_rate: {schedule: piecewise, initial: 0.1, boundaries: [10, 20], values: [0.01, 0.001]}}}
`

func TestEveryLayerIsParsedShownAndRestored(t *testing.T) {
	want, err := Parse("job.yaml", []byte(everyLayer))
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	if err := want.Show(&text); err != nil {
		t.Fatal(err)
	}
	got, err := Parse("shown.yaml", text.Bytes())
	if err != nil {
		t.Fatalf("%v in\n%s", err, &text)
	}
	equal := []cmp.Option{cmpopts.IgnoreUnexported(Job{}), cmpopts.EquateEmpty()}
	if diff := cmp.Diff(want, got, equal...); diff != "" {
		t.Error(diff)
	}
	m, err := Restore(want.Canonical())
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(m.Canonical(), want.Canonical()) {
		t.Errorf("%s is restored as\n%s", want.Canonical(), m.Canonical())
	}
	spec, err := m.Network()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := nn.Build(spec, []int{12}, nn.Target{Len: 1, Classes: 4}); err != nil {
		t.Error(err)
	}
}

func TestErrorsInsideLayersHaveTheirLine(t *testing.T) {
	_, err := Parse("job.yaml", []byte(`data: {synthetic: {}}
model:
  - conv2d: {filters: 4, kernel_size: [3, 3, 3]}
  - conv2d: {filters: 4, kernel_size: 3.5}
  - conv2d:
      filters: 4
      kernel_size: 0
      kernel_regularizer:
        l1: -1
  - residual:
      layers:
        - conv2d: {filters: 0, kernel_size: 3}
        - conv3d: {filters: 0, kernel_size: 3}
      shortcut:
        - dropout: {rate: 1}
  - concat:
      branches:
        - [flatten]
        - - dense: {units: 1}
          - dense: {unit: 1}
  - bidirectional:
      layer: {dense: {units: 3}}
  - bidirectional:
      layer:
        lstm: {units: 0}
  - bidirectional
  - residual: {layers: []}
  - reshape: {target_shape: [-1, -1]}
  - conv2d: {filters: 4, kernel_size: 3, groups: 3}
  - zero_padding2d: {padding: [1, 2, 3]}
  - cropping2d: {cropping: [[1, 2], [far, 1]]}
  - zero_padding1d: {padding: -1}
  - rescaling: {scale: fast}
  - normalization: {variance: -1}
  - permute: {dims: [1, 1]}
  - leaky_relu: -0.5
  - conv1d: {filters: 3, kernel_size: 0, strides: 9999}
loss: mean_squared_error
label_smoothing: 0.5
class_weight: [1, -1]
reduce_on_plateau: {factor: 1}
`))
	if err == nil {
		t.Fatal("no error")
	}
	golden(t, "inside.txt", []byte(err.Error()+"\n"))
}

func TestNewFieldsDoNotChangeOldCanonicalForms(t *testing.T) {
	type section struct {
		Old       int            `yaml:"old"`
		Trainable bool           `yaml:"trainable,later=true"`
		Penalty   nn.Regularizer `yaml:"penalty,later"`
		Weights   []float64      `yaml:"weights,later"`
		Rate      nn.Pair        `yaml:"rate,later,later=[1 1]"`
	}
	for _, c := range []struct {
		in   section
		want string
	}{
		{section{Trainable: true}, `{"old":0}`},
		{section{Trainable: false}, `{"old":0,"trainable":false}`},
		{section{Trainable: true, Penalty: nn.Regularizer{L2: 0.5}}, `{"old":0,"penalty":{"l1":0,"l2":0.5}}`},
		{section{Trainable: true, Weights: []float64{1}}, `{"old":0,"weights":[1]}`},
		{section{Trainable: true, Rate: nn.Pair{1, 1}}, `{"old":0}`},
		{section{Trainable: true, Rate: nn.Pair{1, 2}}, `{"old":0,"rate":[1,2]}`},
	} {
		if got := string(appendJSON(nil, encode(reflect.ValueOf(c.in), canonicalAll))); got != c.want {
			t.Errorf("%+v is %s, want %s", c.in, got, c.want)
		}
	}
}

func TestClassesAreBalancedInTwoSpellings(t *testing.T) {
	const rest = "\nname: a\ndata: mnist\nmodel: [flatten, {dense: {units: 10, activation: softmax}}]\nloss: sparse_categorical_crossentropy\n"
	a, err := Parse("a.yaml", []byte("# rare fish\nclass_weight: balanced"+rest))
	if err != nil {
		t.Fatal(err)
	}
	b, err := Parse("b.yaml", []byte("balance_classes: true"+rest))
	if err != nil {
		t.Fatal(err)
	}
	if !a.BalanceClasses || !bytes.Equal(a.Canonical(), b.Canonical()) {
		t.Errorf("%s\n%s", a.Canonical(), b.Canonical())
	}
	if err := a.Blame("balance_classes", errors.New("no classes")); err.Error() != "a.yaml:2: balance_classes: no classes" {
		t.Error(err)
	}
	if _, err := Parse("c.yaml", []byte("balance_classes: true\nclass_weight: [1, 2]"+rest)); err == nil {
		t.Error("weights beside balance_classes are accepted")
	}
}
