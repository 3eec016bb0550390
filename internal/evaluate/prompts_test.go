package evaluate

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/locate"
)

// To compare a checkpoint with the base of a run, all its weights must be hashed. That would delay the final scores.
func TestACheckpointOfTheRunIsNotComparedWithItsBase(t *testing.T) {
	t.Parallel()
	base := filepath.Join("..", "family", "testdata", "llama")
	chats := written(t, "chats.jsonl", `{"prompt": "good", "completion": " the soup"}`)
	const job = "pretrained: '%s'\ndata: {chats: {path: '%s', sequence_length: 24}}\n" +
		"loss: sparse_categorical_crossentropy\nbatch: 1"
	tuned := untrained(t, fmt.Sprintf(job, base, chats), nil)
	tuned.Checkpoints = &locate.Checkpoints{}
	model, e := *tuned, &evaluation{}
	model.Name = base // so that a comparison finds a match
	if e.isBase(t.Context(), &model, tuned) {
		t.Error("a checkpoint of the run was compared")
	}
	if model.Checkpoints = nil; !e.isBase(t.Context(), &model, tuned) {
		t.Error("the base is not recognized")
	}
}
