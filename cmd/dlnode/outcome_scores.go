package main

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"strconv"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
)

// printFinalScores prints the stored scores of a finished run that has held-out records, or computes them. The training has succeeded, so no
// failure is more than a warning.
func (m *Main) printFinalScores(ctx context.Context, saved *run.Saved, modelSHA256 string, threads int) {
	if saved == nil || saved.HeldOut == "" {
		return
	}
	card, err := evaluate.Stored(saved, modelSHA256)
	if err != nil {
		m.stderr.messagef("warning: %v\n", err)
	}
	if card == nil {
		m.stderr.messagef("\nScoring the saved model; Ctrl-C skips this.\n")
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(threads))
		if card, err = evaluate.Final(ctx, saved, modelSHA256, m.evaluation()); card == nil {
			m.stderr.messagef("The model is saved, but not scored: %v. To score it:\n  %s\n", cmp.Or(context.Cause(ctx), err), scoreCommand(saved, err))
			return
		}
		if err != nil {
			m.stderr.messagef("warning: cannot store the scores: %v\n", err)
		}
	}
	if card.Base != "" {
		printCard(m.stderr, card, "tuned")
	} else {
		printCard(m.stderr, card, "model")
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
