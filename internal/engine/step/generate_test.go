package step

import (
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/job"
)

// writerModel trains a small language model on a text that repeats itself.
func writerModel(t testing.TB) *Predictor {
	t.Helper()
	path := filepath.Join(t.TempDir(), "text.txt")
	if err := os.WriteFile(path, []byte(strings.Repeat("Ein Männlein steht im Walde, ganz still und stumm.\n", 60)), 0o644); err != nil {
		t.Fatal(err)
	}
	j, err := job.Parse("job.yaml", []byte(`
data: {corpus: {path: '`+path+`', sequence_length: 16}}
model:
  - embedding: {input_dim: 22, output_dim: 16}
  - residual: [multi_head_attention: {num_heads: 2, key_dim: 8, use_causal_mask: true, rotary: 100}]
  - dense: {units: 22, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 16, microbatch: 8}
epochs: 8
`))
	if err != nil {
		t.Fatal(err)
	}
	train, test, err := OpenData(t.Context(), j, dataset.Env{CacheDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dataset.Close(train, test) })
	task, err := NewTask(j, train, test)
	if err != nil {
		t.Fatal(err)
	}
	fitted, err := Fit(t.Context(), task, 2, nil)
	if err != nil {
		t.Fatal(err)
	}
	p, err := NewPredictor(fitted.Snapshot(), train.Info().Input)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func generated(t testing.TB, p *Predictor, prompt string, how Sampling) string {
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

// The text that is written token by token is the one that predictions for whole samples give.
func TestGeneratedTextIsWhatTheModelPredicts(t *testing.T) {
	t.Parallel()
	p := writerModel(t)
	const prompt = "Ein"
	length := p.text.Length
	ids := p.text.Begin(prompt)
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
	want := p.text.Tokenizer.Decode(ids)
	if got := prompt + generated(t, p, prompt, Sampling{MaxTokens: 3 * length}); got != want {
		t.Errorf("it writes %q, want %q", got, want)
	}
	if !strings.Contains(want, "Männlein steht im") {
		t.Errorf("the model has not learnt its text: %q", want)
	}
	// What was written before counts as if it had been given.
	if got := generated(t, p, want[:len(want)-20], Sampling{MaxTokens: 20}); got != want[len(want)-20:] {
		t.Errorf("after its own beginning it writes %q, want %q", got, want[len(want)-20:])
	}
	how := Sampling{Temperature: 1.5, MaxTokens: 40, Seed: 2}
	if a, b := generated(t, p, prompt, how), generated(t, p, prompt, how); a != b || a == want[len(prompt):len(prompt)+len(a)] {
		t.Errorf("by chance it writes %q, then %q", a, b)
	}
}

func TestChoicesFollowTheProbabilities(t *testing.T) {
	t.Parallel()
	p := []float32{0.1, 0.4, 0, 0.3, 0.2}
	for _, c := range []struct {
		how  Sampling
		want []float64
	}{
		{Sampling{Temperature: 1}, []float64{0.1, 0.4, 0, 0.3, 0.2}},
		{Sampling{Temperature: 0.5}, []float64{0.01 / 0.3, 0.16 / 0.3, 0, 0.09 / 0.3, 0.04 / 0.3}}, // squares
		{Sampling{Temperature: 1, TopK: 2}, []float64{0, 4. / 7, 0, 3. / 7, 0}},
		{Sampling{Temperature: 1, TopP: 0.75}, []float64{0, 4. / 9, 0, 3. / 9, 2. / 9}},
		{Sampling{Temperature: 1, TopP: 0.5, TopK: 3}, []float64{0, 4. / 7, 0, 3. / 7, 0}},
		{Sampling{}, []float64{0, 1, 0, 0, 0}},
	} {
		const n = 20_000
		count := make([]float64, len(p))
		var room []candidate
		for i := range uint64(n) {
			var id int32
			id, room = c.how.choose(p, i, room)
			count[id]++
		}
		for id, want := range c.want {
			if got := count[id] / n; math.Abs(got-want) > 0.015 || want == 0 && got > 0 {
				t.Errorf("%+v: token %d has a share of %.3f, want %.3f", c.how, id, got, want)
			}
		}
	}
}

// These choices were recorded, so that the same seed gives the same text on every machine and in later releases.
func TestChoicesAreTheRecordedOnes(t *testing.T) {
	t.Parallel()
	p := make([]float32, 50)
	for i := range p {
		p[i] = rng.Unit32(rng.New(1, rng.Data, 0, 0, 0).Uint32(uint64(i))) / 25
	}
	var got []int32
	for i := range uint64(12) {
		id, _ := Sampling{Temperature: 0.7, TopK: 40, TopP: 0.9, Seed: 5}.choose(p, i, nil)
		got = append(got, id)
	}
	if want := []int32{40, 34, 11, 9, 22, 9, 33, 5, 20, 2, 23, 43}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
