package tuner

import (
	"context"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// IsUnused reports whether a split has influenced neither the choice among the trials, nor the training of some
// finished ones.
func IsUnused(s *tune.Search, split string, trials ...tune.Result) bool {
	if split != "validation" {
		return split != ""
	}
	choseTrials := strings.HasPrefix(s.Objective.Name, "val_")
	mayChooseEpochs := slices.ContainsFunc(trials, func(r tune.Result) bool {
		j, err := s.Job(r.Values)
		return err != nil || j.EarlyStopping != nil || j.ReduceOnPlateau != nil
	})
	return !choseTrials && !mayChooseEpochs
}

// Compare scores the best trial beside the first, on the records of a split. The directory must have both models. The
// card is stored for later calls; if that fails, it is returned with the error.
func (d Dir) Compare(
	ctx context.Context, best, first tune.Result, split string, req evaluate.Request,
) (*scorecard.Card, error) {
	path := rundir.Search(d).Comparison()
	if stored, err := files.ReadJSON[scorecard.Card](path); err == nil && stored.Model == best.Model {
		return &stored, nil
	}
	debug.FreeOSMemory() // of the scores before
	var err error
	if req.Model, err = req.Loader.OpenToEvaluate(ctx, string(d.Trial(best.Trial)), nil); err != nil {
		return nil, err
	}
	req.Against, err = req.Loader.OpenToEvaluate(ctx, string(d.Trial(first.Trial)), req.Model.Snapshot.Model)
	if err != nil {
		return nil, err
	}
	req.Against.Name = "first trial"
	req.Data = evaluate.Data{Split: split}
	req.Scores = evaluate.AffordableScores
	result, err := evaluate.Run(ctx, req)
	if err != nil || result.Card == nil {
		return nil, err
	}
	result.Card.Model = best.Model
	return result.Card, files.WriteIndentedJSON(path, result.Card, "  ")
}
