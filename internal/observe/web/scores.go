package web

import (
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/observe"
)

// addScores adds the scores in a run directory to the result of a finished run, if they are those of its model.
func addScores(r *observe.Run, dir string) error {
	if r.Result == nil || dir == "" {
		return nil
	}
	card, err := scorecard.Read(dir)
	if card != nil && card.Model == r.Result.ModelSHA256 {
		result := *r.Result // earlier updates share it
		result.Scores = card
		r.Result = &result
	}
	return err
}
