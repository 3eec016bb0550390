package evaluate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// WithEarlier adds to the result of [Final] whether the model has forgotten what the run before it learned. If the held-out records of
// that run cannot be scored, it adds a note instead. It returns card itself unless the run has continued a run with other data.
func WithEarlier(ctx context.Context, saved *run.Saved, card *scorecard.Card, req Request) *scorecard.Card {
	known, err := ledger.Read(rundir.StoreOf(saved.InitialState()))
	if saved.Base == nil || err == nil && (known == nil || known.Source == "") { // without a base, the run has learned another task
		return card
	}
	both, name := *card, "the earlier run"
	if err == nil {
		name = relative(known.Source)
		req.Records = max(enoughRecords, card.Records)
		both.Earlier, err = scoreEarlier(ctx, saved, name, req)
	}
	switch {
	case err != nil:
		reason, _, _ := strings.Cut(cmp.Or(context.Cause(ctx), err).Error(), "\n") // the rest is advice for dlnode eval
		note := fmt.Sprintf("the held-out records of %s could not be scored, so the model may have forgotten them: %s", name, reason)
		both.Notes = append(slices.Clip(card.Notes), note)
	case hasWorse(both.Earlier) && !hasWorse(card): // a model that is also worse on its own data has another problem
		both.Earlier.Notes = append(both.Earlier.Notes, fmt.Sprintf("warning: the model has forgotten some of what %s learned (to keep it, put "+
			"the data of both runs into one folder, and train on that folder, again starting from %[1]s)", name))
	}
	return &both
}

func hasWorse(c *scorecard.Card) bool {
	return slices.ContainsFunc(c.Scores, func(s scorecard.Score) bool { return s.Verdict == scorecard.Worse })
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
	req.Loader.Env.Offline, req.Loader.Env.Packed = true, "" // packed data would be that of the new run
	if req.Model, err = req.Loader.OpenToEvaluate(ctx, path, saved.Base.Model); err != nil {
		return nil, err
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
