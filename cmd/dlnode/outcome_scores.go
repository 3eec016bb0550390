package main

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"strconv"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
)

// printFinalScores prints the scores of a finished run that has held-out records. The training has succeeded, so no failure is more than a
// warning.
func (f *nodeFlags) printFinalScores(ctx context.Context, result runner.Result) {
	saved, out := result.Saved, f.messages()
	if saved == nil || saved.HeldOut == "" {
		return
	}
	waiting := func(node string) {
		out.messagef("\n%s is scoring the saved model; Ctrl-C skips this.\n", ui.Clean(node))
	}
	card, err := result.Scores(ctx, waiting, func() *scorecard.Card { return f.computeScores(ctx, out, result) })
	if err != nil {
		out.messagef("warning: %v\n", err)
	}
	if card != nil {
		printStoredCard(out, card)
	}
}

// computeScores returns nil if the model can't be scored, and says why.
func (f *nodeFlags) computeScores(ctx context.Context, out *printer, result runner.Result) *scorecard.Card {
	out.messagef("\nScoring the saved model; Ctrl-C skips this.\n")
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(f.node.Threads))
	req := f.evaluation()
	req.Loader.Env.KeepBytes = f.node.Data.CacheBytes
	card, err := evaluate.Final(ctx, result.Saved, result.ModelSHA256, req)
	if card == nil {
		out.messagef("The model is saved, but not scored: %v. To score it:\n  %s\n", cmp.Or(context.Cause(ctx), err), scoreCommand(result.Saved, err))
	} else if err != nil {
		out.messagef("warning: cannot store the scores: %v\n", err)
	}
	return card
}

// printStoredCard prints the scores that end a run.
func printStoredCard(out *printer, card *scorecard.Card) {
	if card.Base != "" {
		printCard(out, card, "tuned")
	} else {
		printCard(out, card, "model")
	}
}

// scoreCommand returns the command that computes the scores which err has prevented.
func scoreCommand(saved *run.Saved, err error) string {
	records := recipe.SampledRecords
	if e, ok := errors.AsType[*evaluate.ScoreError](err); ok {
		records = cmp.Or(e.Records, records)
	}
	args := []string{"dlnode", "eval", saved.Checkpoints, "--records", strconv.Itoa(records)}
	if saved.Base != nil {
		args = append(args, "--against", saved.InitialState())
	}
	return shellText(args)
}
