package samples

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/train"
)

// chatTask returns a task that learns two chats in two epochs.
func chatTask(t *testing.T) *train.Task {
	tokenizer, err := filepath.Abs("../../data/chat/testdata/model")
	if err != nil {
		t.Fatal(err)
	}
	const chats = `{"prompt": [{"role": "system", "content": "loud"}, {"role": "user", "content": "bye"}], "completion": "oy"}
{"messages": [{"role": "user", "content": "hi"}, {"role": "assistant", "content": "hello"}, {"role": "user", "content": "bye"}, {"role": "assistant", "content": "see you"}]}`
	dir := writeFiles(t, map[string]string{"chats.jsonl": chats})
	return taskOf(t, dir, fmt.Sprintf(`
data: {chats: {path: chats.jsonl, tokenizer: %q, sequence_length: 64}}
model:
  - token_and_position_embedding: {vocabulary_size: 35, sequence_length: 64, embedding_dim: 16}
  - dense: {units: 16, trainable: false}
  - dense: {units: 35, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.1}
batch: {global: 2, microbatch: 1}
steps_per_epoch: 30
epochs: 2`, tokenizer))
}

func TestChatsHaveAnswersBeforeAndAfterTraining(t *testing.T) {
	t.Parallel()
	task, dir, log := chatTask(t), filepath.Join(t.TempDir(), "run"), &testlog.Text{}
	r := New(dir, log.Logger())
	r.Begin(t.Context())(task)
	r.before.Wait()
	if err := os.Mkdir(dir, 0o755); err != nil { // a node creates its directory after its task
		t.Fatal(err)
	}
	if _, err := train.FitStates(t.Context(), task, 1, r.Watch(t.Context())); err != nil {
		t.Fatal(err)
	}
	saved, err := NewFiles(dir).Read() // the command prints them before it closes the Recorder
	if r.Close(); err != nil || saved.Of(0) == nil || saved.Of(2) == nil || strings.Contains(log.String(), "WARN") {
		t.Fatalf("%+v, %v\n%s", saved.Samples, err, log)
	}
	for i, want := range [][2]string{{"hi", "hello"}, {"bye", "oy"}} {
		before, after := saved.Of(0).Samples[i], saved.Of(2).Samples[i]
		if before.Text != want[0] || before.Label != want[1] || *before.Reply == want[1] || *after.Reply != want[1] {
			t.Errorf("prompt %q, answer %q, before %q, after %q; want %q", before.Text, before.Label, *before.Reply, *after.Reply, want)
		}
	}
}

func TestTheFinalScoresSupplyTheAnswersThatWereNotWanted(t *testing.T) {
	t.Parallel()
	task, dir := chatTask(t), t.TempDir()
	r := New(dir, (&testlog.Text{}).Logger())
	r.LimitAnswers(func(epoch int, _ bool) bool { return epoch == 1 })
	r.Begin(t.Context())(task)
	if _, err := train.FitStates(t.Context(), task, 1, r.Watch(t.Context())); err != nil {
		t.Fatal(err)
	}
	r.Close()
	if got := r.Results(); got.Of(0) == nil || got.Of(1) == nil || got.Of(2) != nil {
		t.Fatalf("want the answers before training and of epoch 1, got %+v", got.Samples)
	}
	examples, err := recipe.Examples(t.Context(), task.Train)
	if err != nil {
		t.Fatal(err)
	}
	card := &scorecard.Card{}
	for _, x := range examples {
		card.Examples = append(card.Examples, scorecard.Example{
			Split: "train", Sample: x.Sample, Prompt: x.Question, Expected: x.Expected, Tuned: scorecard.Reply{Text: "hel", Cut: true},
		})
	}
	r.AddScored(card, 2, 2)
	saved, err := NewFiles(dir).Read()
	if err != nil || saved.Of(0) == nil || saved.Of(1) == nil || saved.Of(2) == nil || *saved.Of(2).Samples[0].Reply != "hel …" {
		t.Errorf("want the answers of all epochs, got %+v, %v", saved.Samples, err)
	}
}
