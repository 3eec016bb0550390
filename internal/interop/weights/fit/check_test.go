package fit

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/nn"
)

// frozen returns a dense layer with a name that doesn't learn.
func frozen(name string) *nn.Dense {
	l := nn.NewDense(4, "linear")
	l.Name, l.Trainable = name, false
	return l
}

func TestFrozenLayersNeedWeights(t *testing.T) {
	t.Parallel()
	f := open(t, "testdata/models/square.pt") // layers 0, 2 and 3
	last := nn.NewDense(4, "linear")
	last.Name = "new"
	for _, c := range []struct {
		name, want string
		o          Options
	}{
		{"3", "", Options{}},
		{"4", "layer 4 is frozen and would keep its random initial weights: no layer of this name in the file; did you mean 2?", Options{SkipMismatch: true}},
		{"3", "layer 3 is frozen and would keep its random initial weights: not listed in weights.layers", Options{Layers: []string{"0"}}},
	} {
		m := build(t, []int{4}, 4, frozen("0"), frozen(c.name), last)
		p, err := New(m, []int{4}, f, c.o)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
		if p == nil || len(p.Layers) != 3 {
			t.Errorf("%s: there is no plan to show", c.name)
		}
	}
}

func TestARuleNamesALayerOfTheModel(t *testing.T) {
	t.Parallel()
	f := open(t, "testdata/models/square.pt")
	last := nn.NewDense(4, "linear")
	last.Name = "top"
	m := build(t, []int{4}, 4, last)
	if _, err := New(m, []int{4}, f, Options{Rename: []Rule{{"3", "topp"}}}); err == nil || !strings.Contains(err.Error(), "weights.rename: 3: topp: the model has no layer topp with parameters (expected top)") {
		t.Error(err)
	}
	if _, err := New(m, []int{4}, f, Options{Rename: []Rule{{"3", "top"}}}); err != nil {
		t.Error(err)
	}
}

func TestAPrefixOfAllNamesIsFound(t *testing.T) {
	t.Parallel()
	p := &Plan{Layers: []Layer{{Name: "conv1"}, {Name: "fc"}}}
	for _, c := range []struct {
		names []string
		want  string
	}{
		{[]string{"module.conv1.weight", "module.bn.weight", "module.fc.bias"}, `weights: {rename: {"module.*": "*"}}`},
		{[]string{"model.body.conv1.weight", "model.body.fc.bias"}, `weights: {rename: {"model.body.*": "*"}}`},
		{[]string{"a.conv1.weight", "b.weight", "c.weight"}, ""},
	} {
		var file []weights.Tensor
		for _, name := range c.names {
			file = append(file, weights.Tensor{Name: name})
		}
		if got := p.missingRule(file); got != c.want {
			t.Errorf("%s: got %s, want %s", c.names, got, c.want)
		}
	}
}

// TestANewLastLayerBesideAdaptersIsNamed has the mistake of many first jobs with lora: the new last layer isn't among those that learn.
func TestANewLastLayerBesideAdaptersIsNamed(t *testing.T) {
	t.Parallel()
	f := open(t, "testdata/models/square.pt")
	for _, c := range []struct {
		trainable []string
		want      string
	}{{nil, "or make the layers trainable: lora: {trainable: [top]}"}, {[]string{"top"}, ""}} {
		first, top := nn.NewDense(4, "linear"), nn.NewDense(4, "linear")
		first.Name, top.Name = "0", "top"
		spec := nn.Spec{Layers: []nn.LayerSpec{first, top}, Loss: "mean_squared_error", Lora: &nn.Lora{Rank: 2, Layers: []string{"0"}, Trainable: c.trainable}}
		m, err := nn.Build(spec, []int{4}, nn.Target{Len: 4})
		if err != nil {
			t.Fatal(err)
		}
		p, err := New(m, []int{4}, f, Options{})
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.HasSuffix(err.Error(), c.want)) {
			t.Errorf("trainable %v: got %v, want %q", c.trainable, err, c.want)
		}
		if lines := strings.Join(p.Lines(), "\n"); !strings.Contains(lines, "2 LoRA adapter tensors") || strings.Contains(lines, "lora_kernel") {
			t.Errorf("the lines are\n%s", lines)
		}
	}
}
