package agent

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train/report"
)

// base is the validation of the initial weights of a fine-tuning. Each node reports its results once, and records them in its journal.
//
// The results are part of the state, except under numerics.UnrankedStart. There, the members of the first view compute them together (see
// replica.Base), and a node that comes later asks for them after its first step.
type base struct {
	missing bool                           // the run should have results, and this node has neither got them nor asked for them
	values  atomic.Pointer[[]report.Value] // nil until they are known
}

// pastBase is the name of the payload in Past: the values as JSON.
const pastBase = "base"

// encode is a Teller.
func (b *base) encode(context.Context, int64) ([]byte, error) {
	if values := b.values.Load(); values != nil {
		return json.Marshal(values)
	}
	return nil, nil
}

// loadBase looks for the results of an earlier process. s is the state that this one starts from.
func (a *agent) loadBase(s *step.State) {
	a.cfg.Past.Tell(pastBase, a.base.encode)
	if !a.task.HasBase() {
		return
	}
	values, run, err := journal.Base(rundir.Dir(a.cfg.Dir).Journal())
	if files.IgnoreMissing(err) != nil {
		a.log.Warn("cannot read the validation loss of the base model from the journal", "error", err)
	}
	a.base.missing = values == nil || s.Transition == 0 && run != hex.EncodeToString(a.task.Trajectory[:])
	if !a.base.missing {
		a.base.values.Store(&values)
	}
}

// state returns whether the run validates its base, and whether this node has the results.
func (b *base) state() replica.Base {
	switch {
	case b.missing:
		return replica.BaseMissing
	case b.values.Load() != nil:
		return replica.BaseKnown
	}
	return replica.NoBase
}

// BaseValidated implements World.
func (a *agent) BaseValidated(scalars []float64) {
	var results report.Epoch
	for _, x := range scalars {
		results.Validation = append(results.Validation, report.Number(x))
	}
	a.reportBase(journal.EpochValues(a.task.Scalars(), results), a.self.ID)
}

// copyBase takes the results from the state, or else asks the other nodes for them in the background.
func (a *agent) copyBase() {
	if results := a.host.Node().State().Base; results != nil {
		a.reportBase(journal.EpochValues(a.task.Scalars(), report.Epoch{Validation: results}), a.self.ID)
		return
	}
	a.base.missing = false
	a.calls.Go(func() {
		a.cfg.Past.Ask(a.ctx, pastBase, 0, func(node string, answer []byte) bool {
			var values []report.Value
			if err := json.Unmarshal(answer, &values); err != nil {
				a.log.Debug("a peer sent an invalid validation of the base model", "peer", node, "error", err)
				return false
			}
			a.queue.post(func() { a.reportBase(values, node) })
			return true
		})
	})
}

// reportBase records and shows the results that a node has computed or sent.
func (a *agent) reportBase(values []report.Value, node string) {
	now := time.Now()
	a.base.missing = false
	a.base.values.Store(&values)
	a.report.journal.Write(journal.Record{T: "base", Time: now, Node: node, Values: values})
	text := "before training:" + valuesText(journal.Labeled(values, a.task.PredictsTokens()))
	a.Report(report.Event{Time: now, Kind: string(report.EventBase), Text: text})
}
