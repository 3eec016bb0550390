package agent

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/speedup"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// base is the validation of the initial weights of a fine-tuning. Its results are in the journals, and never in the state.
//
// The member that has the first microbatch of the run computes it before that microbatch, with the engine that trains. To the Host and to
// the other nodes, this is a slow attempt that makes progress and can be canceled. The others ask for the results after their first step.
type base struct {
	missing bool                           // the run should have results, and this node has neither got them nor asked for them
	running bool                           // another goroutine uses the pool
	samples atomic.Int64                   // that it has validated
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
	if a.task.Validation == nil || !a.task.StartsTrained() {
		return
	}
	values, run, err := journal.Base(filepath.Join(a.cfg.Dir, journal.FileName))
	if files.IgnoreMissing(err) != nil {
		a.log.Warn("cannot read the validation loss of the base model from the journal", "error", err)
	}
	a.base.missing = values == nil || s.Transition == 0 && run != hex.EncodeToString(a.task.Trajectory[:])
	if !a.base.missing {
		a.base.values.Store(&values)
	}
}

// baseIsDue reports whether this node validates the base before it computes its share of an attempt.
func (a *agent) baseIsDue(t *step.Attempt, share shard.Range) bool {
	v, _ := a.host.Node().View() // nil in a rehearsal on standby
	return a.base.missing && v != nil && t.Transition == 0 && t.Retries == 0 && share.Lo == 0 && share.Len() > 0
}

// validateBase validates the initial parameters in the background, and then calls done on the loop.
func (a *agent) validateBase(ctx context.Context, params []float32, done func(error)) {
	v, _ := a.host.Node().View()
	a.base.running = true
	a.base.samples.Store(0)
	validated := func(e *step.Evaluation, err error) {
		a.base.running = false
		// The time counts neither for this node's share of the steps nor for the ETA.
		a.host.Node().Computing(time.Now(), v.Name())
		a.report.activity.forecast = speedup.Forecast{}
		if err == nil {
			var results report.Epoch
			for _, x := range e.Scalars {
				results.Validation = append(results.Validation, report.Number(x))
			}
			a.reportBase(journal.EpochValues(a.task.Scalars(), results), a.self.ID)
		}
		done(err)
	}
	call(a, validated, func() (*step.Evaluation, error) {
		return a.pool.Validate(ctx, params, func(n, _ int) { a.base.samples.Store(int64(n)) })
	})
}

// copyBase asks the other nodes for the results, in the background.
func (a *agent) copyBase() {
	a.base.missing = false
	a.report.activity.forecast = speedup.Forecast{} // this node may have waited for them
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
