package runner

import (
	"context"
	"errors"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/jsonfile"
)

// takePartInScoring makes a node of dlnode train or join share the final scores with the others. In a shared directory, the leader has them.
func (n *node) takePartInScoring() {
	if n.joined != nil {
		n.hidden.Built = func(t *step.Task) { n.result.Saved = run.SavedBy(t, rundir.Dir(n.Dir), n.Checkpoints.Dir) }
	}
	if n.joined != nil || n.Mode == Solo && n.Group == nil {
		n.hidden.Scoring = func(s *agent.Scoring) { n.result.scoring = s }
	}
}

// Scores returns the scores of a finished run: those in its directory, or those of another node, which it stores, or else those of compute.
// It calls waiting before it waits for a node. The card is nil if compute returns that, or if ctx ends. It may come with an error.
func (r Result) Scores(ctx context.Context, waiting func(node string), compute func() *scorecard.Card) (*scorecard.Card, error) {
	card, err := evaluate.Stored(r.Saved, r.ModelSHA256)
	if card == nil && r.scoring != nil {
		if card = r.scoring.Await(ctx, waiting); card != nil {
			return card, errors.Join(err, jsonfile.WriteIndented(r.Saved.Dir.Scores(), card, "  "))
		}
	}
	if card == nil {
		card = compute()
	}
	if card != nil && r.scoring != nil {
		err = errors.Join(err, r.scoring.Offer(card))
	}
	return card, err
}
