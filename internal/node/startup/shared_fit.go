package startup

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
)

var defaultFitLimits = agent.FitLimits{Join: 10 * time.Second, Claim: time.Second, Total: 2 * time.Minute}

// sharesFit reports whether a node with its own data meets the others before it opens that: see agent.SharedFit.
func (n *node) sharesFit(origin run.Origin) bool {
	table, ok := n.Job.Data.(*dataset.CSV)
	hasFit := ok && table.InPlace && n.Loader.Env.Packed == "" && supply.BindsFit(n.Job.Numerics)
	isNew := origin.Parts == nil && n.Loader.Env.Parts == nil && !origin.HasNights()
	return n.ShareFit && hasFit && isNew && n.hasPeers() && !n.LabelByRun
}

// shareFit sets FromPeers. needs is as in agent.SharedFit.
func (n *node) shareFit(origin run.Origin, needs func(step.Identity) bool) {
	open := func(ctx context.Context, fit *agent.Adopted) (t *step.Task, err error) {
		if fit != nil {
			t = n.openWithFit(ctx, origin, fit)
		}
		if t == nil {
			t, err = n.openAlone(ctx, origin)
		}
		origin.From = nil // this function lasts for the whole run
		return t, err
	}
	shared := &agent.SharedFit{Open: open, Needs: needs, FitLimits: cmp.Or(n.fitLimits, defaultFitLimits)}
	n.FromPeers = &agent.FromPeers{Job: n.Job, OwnData: true, SharedFit: shared}
}

// openWithFit builds the task of another node's run from that node's fit. If it can't, it logs why and returns nil.
func (n *node) openWithFit(ctx context.Context, origin run.Origin, fit *agent.Adopted) *step.Task {
	origin.Parts, origin.From = fit.Parts, cmp.Or(fit.Start, origin.From)
	if fit.Start != nil && fit.Other.Night.First > 0 { // the other node has planned the night after the fork
		origin.Fork = ""
	}
	t, err := n.open(ctx, nil, origin)
	if err == nil && t.Trajectory != fit.Other.Fingerprint() { // a fork has the preprocessing of its checkpoint
		err = errors.New("its run has another initial state")
	}
	if err != nil {
		n.Log.Info("cannot use the preprocessing of "+fit.Node+"; reading the table's sample", "reason", err)
		return nil
	}
	n.Log.Info("this node has copied the preprocessing from " + fit.Node + ", and does not read the table's sample")
	n.fitFrom = fit.IncompatibleError
	return t
}

// refuseOtherSample returns the error of a node that has ended. If the node has copied a fit, and then found that its
// own sample differs, that is the error for a node with other data.
func (n *node) refuseOtherSample(ended error) error {
	other, ok := errors.AsType[supply.OtherSampleError](ended)
	if !ok || n.fitFrom == nil {
		return ended
	}
	differences := []string{"data: " + other.Error()}
	return &replica.IncompatibleError{Node: n.fitFrom.Node, Addr: n.fitFrom.Addr, Differences: differences}
}
