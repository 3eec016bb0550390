package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
)

// printFinalScores prints the scores of a finished run on its held-out records, and on those of the run before it.
// Training has succeeded, so a failure here is only a warning.
func (f *nodeFlags) printFinalScores(ctx context.Context, result runner.Result) {
	if result.Saved == nil {
		return
	}
	out := f.messages()
	if card := evaluate.PeriodsCard(result.Periods, result.Scalars); card != nil { // the outcome has shown them
		card.Model = result.ModelSHA256
		if err := evaluate.Store(result.Saved, card); err != nil {
			out.messagef("warning: %v\n", err)
		}
		return
	}
	o := runner.ScoreOptions{Request: f.evaluation()}
	o.Loader.Env.KeepBytes = f.node.Data.CacheBytes
	if !result.HasScores() {
		card := result.WithEarlier(ctx, &scorecard.Card{}, o.Request)
		out.lines(card.Notes...)
		printEarlier(out, card)
		return
	}
	o.Waiting = func(node string) {
		out.messagef("\n%s is scoring the saved model; Ctrl-C skips this.\n", ui.Clean(node))
	}
	o.Computing = func(machines int) {
		where := ""
		if machines > 1 {
			where = fmt.Sprintf(" on %d machines", machines)
		}
		out.messagef("\nScoring the saved model%s; Ctrl-C skips this.\n", where)
	}
	card, err := result.Scores(ctx, o)
	if card == nil {
		out.messagef("The model is saved, but not scored: %v. To score it:\n  %s\n", cmp.Or(context.Cause(ctx), err), scoreCommand(result.Saved, err))
		return
	}
	if err != nil {
		out.messagef("warning: %v\n", err)
	}
	if f.isWatched() {
		printAnswers(out, result.Dir, result.SavedEpoch, card)
	}
	printStoredCard(out, card)
}

// printStoredCard prints the final scores of a run.
func printStoredCard(out *printer, card *scorecard.Card) {
	if card.Base != "" {
		printCard(out, card, "tuned")
	} else {
		printCard(out, card, "model")
	}
	printEarlier(out, card)
}

// printEarlier prints the scores on the data of the earlier run, if a card has them.
func printEarlier(out *printer, card *scorecard.Card) {
	if card.Earlier != nil {
		out.printf("\nThe data of the earlier run, %s:", ui.Clean(card.Earlier.Base))
		printCard(out, card.Earlier, "tuned")
	}
}

// scoreCommand returns the command with which the user can compute the scores after scoring has failed with err.
func scoreCommand(saved *run.Saved, err error) advice.Command {
	records := recipe.SampledRecords
	if e, ok := errors.AsType[*evaluate.ScoreError](err); ok {
		records = cmp.Or(e.Records, records)
	}
	command := advice.Dlnode("eval", saved.Checkpoints).Flag("records", strconv.Itoa(records))
	if saved.Base != nil {
		return command.Flag("against", saved.InitialState())
	}
	return command
}
