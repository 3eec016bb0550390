package inference_test

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/job"
)

// writerModel trains a small language model on a text that repeats itself.
func writerModel(t testing.TB, window int) *inference.Predictor {
	t.Helper()
	return writerWith(t, window, "")
}

// writerWith is writerModel with further layers before the last.
func writerWith(t testing.TB, window int, layers string) *inference.Predictor {
	t.Helper()
	path := filepath.Join(t.TempDir(), "text.txt")
	if err := os.WriteFile(path, []byte(strings.Repeat("Ein Männlein steht im Walde, ganz still und stumm.\n", 60)), 0o644); err != nil {
		t.Fatal(err)
	}
	j, err := job.Parse("job.yaml", []byte(`
data: {corpus: {path: '`+path+`', sequence_length: `+strconv.Itoa(window)+`}}
model:
  - embedding: {input_dim: 22, output_dim: 16}
  - residual: [multi_head_attention: {num_heads: 2, key_dim: 8, use_causal_mask: true, rotary: 100}]`+layers+`
  - dense: {units: 22, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 16, microbatch: 8}
epochs: 8
`))
	if err != nil {
		t.Fatal(err)
	}
	train, test, err := task.OpenData(t.Context(), j, dataset.Env{CacheDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dataset.Close(train, test) })
	built, err := step.NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	fitted, err := step.Fit(t.Context(), built, 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, err := inference.NewPredictor(fitted.Snapshot(), train.Info().Input)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func generated(t testing.TB, p *inference.Predictor, prompt string, how inference.Sampling) string {
	t.Helper()
	var text strings.Builder
	for piece, err := range p.Generate(t.Context(), prompt, how) {
		if err != nil {
			t.Fatal(err)
		}
		text.WriteString(piece)
	}
	return text.String()
}

func TestInvalidSamplingIsNamed(t *testing.T) {
	t.Parallel()
	how := inference.Sampling{Temperature: -1}
	var got error
	for _, got = range writerModel(t, 16).Generate(t.Context(), "Ein", how) {
	}
	if want := "generate: " + how.Validate().Error(); got == nil || got.Error() != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

// The text that is written token by token is the one that predictions for whole samples give.
func TestGeneratedTextIsWhatTheModelPredicts(t *testing.T) {
	t.Parallel()
	p := writerModel(t, 16)
	const prompt = "Ein"
	length := p.Windows().Length
	ids := p.Windows().Begin(prompt)
	for n := 0; n < 3*length; n++ {
		begin := 0
		for len(ids)-begin > length {
			begin += length / 4
		}
		x := make([]float32, length)
		for i, id := range ids[begin:] {
			x[i] = float32(id)
		}
		out, err := p.Predict(t.Context(), x)
		if err != nil {
			t.Fatal(err)
		}
		last := out[(len(ids)-begin-1)*22:][:22]
		ids = append(ids, int32(slices.Index(last, slices.Max(last))))
	}
	want := p.Windows().Tokenizer.Decode(ids)
	if got := prompt + generated(t, p, prompt, inference.Sampling{MaxTokens: 3 * length}); got != want {
		t.Errorf("it writes %q, want %q", got, want)
	}
	if !strings.Contains(want, "Männlein steht im") {
		t.Errorf("the model has not learnt its text: %q", want)
	}
	// What was written before counts as if it had been given.
	if got := generated(t, p, want[:len(want)-20], inference.Sampling{MaxTokens: 20}); got != want[len(want)-20:] {
		t.Errorf("after its own beginning it writes %q, want %q", got, want[len(want)-20:])
	}
	how := inference.Sampling{Temperature: 1.5, MaxTokens: 40, Seed: 2}
	if a, b := generated(t, p, prompt, how), generated(t, p, prompt, how); a != b || a == want[len(prompt):len(prompt)+len(a)] {
		t.Errorf("by chance it writes %q, then %q", a, b)
	}
}
