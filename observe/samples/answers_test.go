package samples

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/train"
)

func TestChatsHaveAnswersBeforeAndAfterTraining(t *testing.T) {
	t.Parallel()
	tokenizer, err := filepath.Abs("../../internal/data/chat/testdata/model")
	if err != nil {
		t.Fatal(err)
	}
	const chats = `{"prompt": [{"role": "system", "content": "loud"}, {"role": "user", "content": "bye"}], "completion": "oy"}
{"messages": [{"role": "user", "content": "hi"}, {"role": "assistant", "content": "hello"}, {"role": "user", "content": "bye"}, {"role": "assistant", "content": "see you"}]}`
	dir := writeFiles(t, map[string]string{"chats.jsonl": chats})
	task := taskOf(t, dir, fmt.Sprintf(`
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
	log := &testlog.Text{}
	dir = filepath.Join(dir, "run")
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
