package transformers

import (
	"cmp"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/interop/weights/fit"
	"github.com/dlnode/dlnode/nn"
)

// families.py writes small models of each family, and what Hugging Face's library computes.
func TestEachFamilyComputesWhatTheLibraryDoes(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../weights/fit/testdata/families.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases map[string]struct{ X, Y []float32 }
	if err := json.Unmarshal(text, &cases); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"bert", "distilbert", "gpt2", "roberta"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			folder := "../weights/fit/testdata/families/" + name
			config, err := os.ReadFile(folder + "/config.json")
			if err != nil {
				t.Fatal(err)
			}
			model, err := family.FromConfig(config, family.Options{Head: family.Embedding})
			if err != nil {
				t.Fatal(err)
			}
			layers := backboneForFit(model.Layers)
			layers[0].(*nn.TokenAndPositionEmbedding).PositionOffset = 0 // package fit skips RoBERTa's reserved rows
			const steps = 5
			outputs := steps * model.Width
			m, err := nn.Build(nn.Spec{Layers: append(layers, nn.NewFlatten()), Loss: "mean_squared_error"}, []int{steps}, nn.Target{Len: outputs})
			if err != nil {
				t.Fatal(err)
			}
			params := load(t, m, []int{steps}, folder+"/model.safetensors")
			want := cases[name]
			got := m.NewWorkspace(2).Forward(params, &nn.Batch{N: 2, X: want.X, Y: make([]float32, 2*outputs)}, nn.Key{}, false)
			padding := want.X[len(want.X)-1]
			for i, y := range want.Y {
				if want.X[i/model.Width] == padding {
					continue // nobody uses what is computed for it
				}
				if !(math.Abs(float64(got[i]-y)) < 2e-5) {
					t.Fatalf("output %d is %v, want %v", i, got[i], y)
				}
			}
		})
	}
}

// load returns the parameters of a model, all from a file.
func load(t *testing.T, m *nn.Model, input []int, path string) []float32 {
	t.Helper()
	f, err := weights.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() // only read from
	p, err := fit.New(m, input, f, fit.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if p.Params() != m.NumParams() {
		t.Errorf("not all is taken: %v", p.Lines())
	}
	params := make([]float32, m.NumParams())
	if err := p.Load(f, params); err != nil {
		t.Fatal(err)
	}
	return params
}

func TestUnsupportedConfigurationsAreRejected(t *testing.T) {
	t.Parallel()
	const size = `, "vocab_size": 9, "hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 2, "intermediate_size": 8, "max_position_embeddings": 9}`
	for config, want := range map[string]string{
		`[]`:                     "expected a JSON object",
		`{}`:                     "model_type: missing (want bert, ",
		`{"model_type": "t5"}`:   `model_type: "t5" is not supported (want bert, `,
		`{"model_type": 5}`:      "model_type: 5 is not supported",
		`{"model_type": "bert"}`: "vocab_size: missing",
		`{"model_type": "bert", "hidden_act": "gelu_fast"` + size:                 `hidden_act: "gelu_fast" is not supported (want gelu, `,
		`{"model_type": "bert", "position_embedding_type": "relative_key"` + size: "position_embedding_type",
		`{"model_type": "bert", "hidden_size": "8", "num_hidden_layers": 1}`:      "hidden_size",
	} {
		_, err := family.FromConfig([]byte(config), family.Options{Head: family.Embedding})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", config, err, want)
		}
	}
}

func TestAnEncoderAppliesItsPromptAndTruncatesAfterNormalizing(t *testing.T) {
	t.Parallel()
	var recorded []struct {
		File, Text string
		Values     json.RawMessage
		Y          []float32
	}
	content, err := os.ReadFile("../../family/testdata/settings.json")
	if err := cmp.Or(err, json.Unmarshal(content, &recorded)); err != nil {
		t.Fatal(err)
	}
	for _, c := range recorded {
		if c.File != "config_sentence_transformers.json" {
			continue
		}
		dir := t.TempDir()
		if err := cmp.Or(os.CopyFS(dir, os.DirFS("../../family/testdata/sentences")), os.WriteFile(filepath.Join(dir, c.File), c.Values, 0o644)); err != nil {
			t.Fatal(err)
		}
		e, err := Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		got, err := e.Embed(t.Context(), []string{"", c.Text}, 1)
		if err != nil || e.Width != len(c.Y) || !slices.EqualFunc(got[1], c.Y, func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-5 }) {
			t.Errorf("%s: got %v (error %v), want %v", c.Values, got, err, c.Y)
		}
	}
}

func TestAShardedEncoderComputesTheSameEmbeddings(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	embed := func() []float32 {
		e, err := Open(dir)
		must(err)
		vectors, err := e.Embed(t.Context(), []string{"the good film"}, 1)
		must(err)
		return vectors[0]
	}
	must(os.CopyFS(dir, os.DirFS("../../family/testdata/sentences")))
	want, whole := embed(), filepath.Join(dir, "model.safetensors")

	f, err := weights.Open(whole)
	must(err)
	shardOf := map[string]string{}
	for i, tensor := range f.Tensors() {
		shardOf[tensor.Name] = []string{"a.safetensors", "b.safetensors"}[i%2]
	}
	index, err := json.Marshal(map[string]any{"weight_map": shardOf})
	must(cmp.Or(err, f.Close(), os.WriteFile(whole+".index.json", index, 0o644),
		os.Link(whole, filepath.Join(dir, "a.safetensors")), os.Rename(whole, filepath.Join(dir, "b.safetensors"))))
	if got := embed(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
