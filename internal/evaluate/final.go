package evaluate

import (
	"context"
	"path/filepath"
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
)

// Stored returns the scores that [Store] has stored for the model with a SHA-256, or nil if there are none.
func Stored(saved *run.Saved, modelSHA256 string) (*scorecard.Card, error) {
	card, err := scorecard.Read(string(saved.Dir))
	if card == nil || modelSHA256 == "" || card.Model != modelSHA256 {
		return nil, err
	}
	return card, nil
}

// Final scores the model of a finished run on its held-out records, as far as that is affordable. It compares the model
// with its base and with a trivial predictor. Only the Loader, the Team and the functions of req are used.
func Final(ctx context.Context, saved *run.Saved, modelSHA256 string, req Request) (_ *scorecard.Card, err error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	debug.FreeOSMemory() // of the training
	if req.Model, req.Against, err = req.Loader.OpenSaved(ctx, saved); err != nil {
		return nil, err
	}
	req.Data, req.Scores, req.examples, req.final = Data{Split: saved.HeldOut}, AffordableScores, true, true
	r, err := Run(ctx, req)
	if err != nil {
		return nil, err
	}
	card := r.Card
	card.Model = modelSHA256
	for _, n := range r.Notes {
		card.Notes = append(card.Notes, run.NoteText(n))
	}
	return card, nil
}

// Store stores the scores of [Final] in the run directory.
func Store(saved *run.Saved, card *scorecard.Card) error {
	return card.Write(string(saved.Dir))
}

// StoredFor returns the scores that [Store] has stored beside the checkpoints of a model, or nil if there are none.
func StoredFor(model *run.Run) (*scorecard.Card, error) {
	saved := &run.Saved{Dir: rundir.Dir(filepath.Dir(rundir.StoreOf(model.Path)))}
	return Stored(saved, model.ModelSHA256())
}
