package step

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// chatTask returns a task whose chats have answers of 2 to 24 tokens.
func chatTask(t *testing.T, more string) *Task {
	t.Helper()
	var lines string
	for i := range 32 {
		lines += fmt.Sprintf(`{"prompt": %q, "completion": %q}`+"\n", "abcde"[i%5:], strings.Repeat(string(rune('f'+i%7)), 1+i*i%23))
	}
	return taskOfChats(t, lines, 48, more)
}

// taskOfChats returns a task for the lines of a file. Each letter is a token.
func taskOfChats(t *testing.T, lines string, length int, more string) *Task {
	t.Helper()
	return textTask(t, `
data: {chats: {path: %s, tokenizer: %s, sequence_length: %d}}
model:
  - embedding: {input_dim: 35, output_dim: 8}
  - transformer_decoder: {intermediate_dim: 8, num_heads: 2}
  - dense: {units: 35, activation: softmax, name: out}
loss: sparse_categorical_crossentropy
metrics: [perplexity]
validation: 0.25
%s`, writeTemp(t, "chats.jsonl", lines), must(filepath.Abs("../../data/chat/testdata/model"))(t), length, more)
}

// meanOverTokens returns the mean loss of all labeled tokens, and its gradient for the bias of the logits.
func meanOverTokens(t *testing.T, task *Task, params []float32, d dataset.Dataset) (loss float64, gradient [35]float64) {
	x, y := inputs(t, d)
	p, n := must(task.Predict(t.Context(), params, x))(t), 0.0
	for i, label := range y {
		if label == dataset.Padding {
			continue
		}
		n, loss = n+1, loss-math.Log(float64(p[35*i+int(label)]))
		gradient[int(label)]--
		for c := range gradient {
			gradient[c] += float64(p[35*i+c])
		}
	}
	for c := range gradient {
		gradient[c] /= n
	}
	return loss / n, gradient
}

func TestTheLossOfChatsIsTheMeanOverAllAnswerTokens(t *testing.T) {
	t.Parallel()
	task := chatTask(t, "batch: {global: 24, microbatch: 5}\noptimizer: {sgd: 1}\nepochs: 1")
	if !task.hasCosts(Update) {
		t.Error("the padding is computed")
	}
	loss, gradient := meanOverTokens(t, task, task.Start().params, task.Train)
	fit := must(Fit(t.Context(), task, 2, nil))(t)
	validation, _ := meanOverTokens(t, task, fit.Params, task.Validation)
	e := fit.History[0]
	got := []float64{float64(e.Train[0]), math.Log(float64(e.Train[1])), float64(e.Validation[0]), must(task.Evaluate(t.Context(), fit.Params, task.Validation))(t).Scalars[0]}
	want := []float64{loss, loss, validation, validation}
	for c, bias := range fit.Params[len(fit.Params)-35:] { // which was 0
		got, want = append(got, float64(bias)), append(want, -gradient[c])
	}
	for i := range want {
		if !(math.Abs(got[i]-want[i]) < 1e-5) {
			t.Fatalf("value %d is %v, want %v", i, got[i], want[i])
		}
	}
}

func TestChatsGiveTheSameStateOnAnyNodes(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	for i, sync := range []string{"", "sync: {virtual_workers: 3}", "sync: {virtual_workers: 3, local_steps: 2}"} {
		task := chatTask(t, "batch: {global: 12, microbatch: 2}\noptimizer: {adam: 0.01}\nepochs: 1\n"+sync)
		want := must(Fit(t.Context(), task, 2, nil))(t).State
		for j, w := range variants() {
			if j%397 == 100 && slices.ContainsFunc(w.train(t, task, byte(j), byte(i)), func(got [32]byte) bool { return got != want }) {
				t.Errorf("%q, %v: the state differs from that of Fit", sync, w)
			}
		}
	}
}
