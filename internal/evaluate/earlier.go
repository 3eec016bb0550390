package evaluate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// WithEarlier adds to the result of [Final] whether the model has forgotten what the run before it learned. If the held-out records of
// that run cannot be scored, it adds a note instead. A later call tries again. It returns card itself if that already has the result, or
// unless the run has continued a run with other data. For a run without held-out records of its own, card is empty.
func WithEarlier(ctx context.Context, saved *run.Saved, card *scorecard.Card, req Request) *scorecard.Card {
	if card.Earlier != nil || saved.Base == nil { // without a base, the run has learned another task
		return card
	}
	known, err := ledger.Read(rundir.StoreOf(saved.InitialState()))
	if err == nil && (known == nil || known.Source == "") {
		return card
	}
	const unscored = "could not be scored, so the model may have forgotten them"
	both, name := *card, "the earlier run"
	both.Notes = slices.DeleteFunc(slices.Clone(card.Notes), func(note string) bool { return strings.Contains(note, unscored) })
	if err == nil {
		name = relative(known.Source)
		req.Records = max(enoughRecords, card.Records)
		both.Earlier, err = scoreEarlier(ctx, saved, name, req)
	}
	switch {
	case err != nil:
		reason, _, _ := strings.Cut(cmp.Or(context.Cause(ctx), err).Error(), "\n") // the rest is advice for dlnode eval
		both.Notes = append(both.Notes, fmt.Sprintf("the held-out records of %s %s: %s", name, unscored, reason))
	case len(card.Shown()) > 0 && isWorse(card.Shown()[0]): // worse on its own data too, which is another problem
	case slices.ContainsFunc(withoutLogLoss(both.Earlier.Shown()), isWorse):
		both.Earlier.Notes = append(both.Earlier.Notes, fmt.Sprintf("warning: the model has forgotten some of what %s learned"+trainOnBoth, name))
	case slices.ContainsFunc(withoutLogLoss(both.Earlier.Shown()), collapsedOnFew):
		both.Earlier.Notes = append(both.Earlier.Notes,
			fmt.Sprintf("warning: the model seems to have forgotten what %s learned, though the records are too few to be sure"+trainOnBoth, name))
	}
	return &both
}

const trainOnBoth = " (to keep it, put the data of both runs into one folder, and train on that folder, again starting from %[1]s)"

// withoutLogLoss returns the scores that can show forgetting. A mere loss of confidence also raises the log loss.
func withoutLogLoss(scores []scorecard.Score) []scorecard.Score {
	isLogLoss := func(s scorecard.Score) bool { return strings.HasSuffix(s.Name, recipe.LogLoss) }
	return slices.DeleteFunc(slices.Clone(scores), isLogLoss)
}

func isWorse(s scorecard.Score) bool { return s.Verdict == scorecard.Worse }

// collapsedOnFew reports whether a score has lost half of its range, or an error has doubled, on so few records that even this may be chance.
func collapsedOnFew(s scorecard.Score) bool {
	const few = 20
	switch {
	case s.Records >= few || s.Verdict != scorecard.Chance:
		return false
	case s.IsError:
		return s.Difference.Value > math.Abs(s.Base.Value)
	}
	return s.Difference.Value <= -0.5
}

// scoreEarlier compares a saved model with the run at path, on those of its held-out records that neither was trained on.
func scoreEarlier(ctx context.Context, saved *run.Saved, path string, req Request) (_ *scorecard.Card, err error) {
	debug.FreeOSMemory() // of the scores before
	if err := memlimit.CheckMore(weightBytes(saved.Base.Model)); err != nil {
		return nil, errors.New("there is not enough memory for both models")
	}
	if req.Against, _, err = req.Loader.OpenSaved(ctx, saved); err != nil {
		return nil, err
	}
	offline := req.Loader.Env.Offline
	req.Loader.Env.Offline, req.Loader.Env.Packed = true, "" // packed data would be that of the new run
	if req.Model, err = req.Loader.OpenToEvaluate(ctx, path, saved.Base.Model); err != nil {
		return nil, err
	}
	if step.DataUseOf(req.Model.Snapshot).Parts != nil { // of a table in a bucket, only some row groups are downloaded
		req.Loader.Env.Offline = offline
	}
	req.Data, req.Scores, req.Team, req.reversed = Data{heldOut: true}, AllScores, nil, true
	r, err := Run(ctx, req)
	if err != nil {
		return nil, err
	}
	return r.Card, nil
}

// weightBytes returns the memory of some tensors.
func weightBytes(model []checkpoint.Tensor) (n int64) {
	for _, x := range model {
		n += int64(len(x.Values().Bytes()))
	}
	return n
}

// relative shortens a path that is below the working directory.
func relative(path string) string {
	if dir, err := os.Getwd(); err == nil {
		if short, err := filepath.Rel(dir, path); err == nil && filepath.IsLocal(short) {
			return short
		}
	}
	return path
}
