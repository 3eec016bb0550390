package web

import (
	"testing"

	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/observe"
)

func TestOnlyTheScoresOfTheFinalModelAreSent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if err := files.WriteJSON(rundir.Dir(dir).Scores(), scorecard.Card{Model: "ab"}); err != nil {
		t.Fatal(err)
	}
	for model, want := range map[string]bool{"ab": true, "cd": false} {
		before := observe.Run{ID: "run", Result: &observe.Result{ModelSHA256: model}}
		after := before
		if err := addScores(&after, dir); err != nil {
			t.Fatal(err)
		}
		if sent := runChanges(before, after).Result != nil; sent != want {
			t.Errorf("model %s: sent %v, want %v", model, sent, want)
		}
	}
}
