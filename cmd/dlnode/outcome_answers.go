package main

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/observe/samples"
	"github.com/dlnode/dlnode/observe"
)

// printAnswers prints how a chat model answered some prompts before training, and how the saved model does. It takes the answers from the
// final scores, which may be nil, or else from the run directory. It prints nothing for other models, if the saved model has
// the initial weights, or if no node has the answers.
func printAnswers(w *printer, dir string, savedEpoch int, card *scorecard.Card) {
	results, err := samples.NewFiles(dir).Read()
	if err != nil {
		w.messagef("warning: cannot read the example predictions: %v\n", err)
	}
	if card != nil {
		results = results.WithScored(card, savedEpoch, savedEpoch)
	}
	before, after := results.Of(0), results.Of(savedEpoch)
	if savedEpoch == 0 || after == nil || !slices.ContainsFunc(after.Samples, func(s observe.Prediction) bool { return s.Reply != nil }) {
		return
	}
	w.messagef("\nAnswers to %s prompts:\n", cmp.Or(after.Part, observe.Validation))
	row := func(name, text string) { w.messagef("%-14s %s\n", name, ui.Clean(text)) }
	for i, s := range after.Samples {
		w.lines("")
		row("prompt", s.Text)
		row("in the data", s.Label)
		if before != nil {
			row("before", *cmp.Or(before.Samples[i].Reply, new("")))
		}
		row(fmt.Sprintf("after epoch %d", savedEpoch), *cmp.Or(s.Reply, new("")))
	}
}
