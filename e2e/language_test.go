//go:build unix

package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// language is a small transformer that learns to continue a text, in 200 steps of six microbatches.
func language(t *testing.T) job {
	t.Helper()
	const samples, length = 1200, 16
	words := []string{"the ", "king ", "and ", "queen ", "of ", "hearts, ", "sleeps.\n", "Who ", "goes ", "there? "}
	rnd, text := rand.New(rand.NewPCG(1, 2)), strings.Builder{}
	for text.Len() < samples*length*10/9+length {
		text.WriteString(words[rnd.IntN(len(words))])
	}
	path := filepath.Join(t.TempDir(), "text.txt")
	if err := os.WriteFile(path, []byte(text.String()[:samples*length*10/9+1]), 0o644); err != nil {
		t.Fatal(err)
	}
	return job{name: "language", samples: samples, micro: 6, yaml: fmt.Sprintf(`name: language
data: {corpus: {path: '%s', tokenizer: bytes, sequence_length: %d}}
model:
  - token_and_position_embedding: {vocabulary_size: 256, sequence_length: %[2]d, embedding_dim: 32, name: embedding}
  - transformer_decoder: {intermediate_dim: 64, num_heads: 4, activation: gelu, normalize_first: true, dropout: 0.1}
  - transformer_decoder: {intermediate_dim: 64, num_heads: 4, activation: gelu, normalize_first: true, dropout: 0.1}
  - layer_normalization
  - shared: {layer: embedding, reverse: true}
  - activation: softmax
loss: sparse_categorical_crossentropy
metrics: [accuracy, perplexity]
optimizer: {adamw: {learning_rate: {initial: 0.005, schedule: cosine, warmup_steps: 20}}}
clip_norm: 1
batch: {global: 12, microbatch: 2}
epochs: 2
validation: {split: 0.1}
checkpoint: {every_steps: 50}
`, path, length)}
}

// The kernels, the number of nodes, where these have the text from, and a node that dies and returns change no bit of a transformer.
func TestALanguageModelIsTheSameEverywhere(t *testing.T) {
	longtest.Only(t)
	j := language(t)
	want := j.oracle(t)
	variants := kernel.Variants()
	for _, n := range []int{1, 2, 3, 5} {
		t.Run(fmt.Sprintf("nodes=%d", n), func(t *testing.T) {
			f := newFleet(t, j)
			f.brake(want)
			for i := range n {
				o := options{expect: n, threads: 1 + i%2, cpu: variants[(i+n)%len(variants)]}
				if i > 0 && i == n-1 {
					o.more = []string{"--data", "peers"}
				}
				f.start(fmt.Sprintf("node-%d", i+1), o)
			}
			if n > 2 {
				t.Log(f.inject(fault{victim: "coordinator", after: 0.3, restart: true}, want.step, 0).what)
			}
			f.finish(want)
			f.audit(want)
		})
	}
}
