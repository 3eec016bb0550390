package observe

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// History is a run as recorded in the journals of its nodes. It can follow a run in progress, and needs a few hundred kilobytes
// regardless of the length of the run. It is not safe for concurrent use.
type History struct {
	dir    string
	now    func() time.Time
	merger *journal.Merger
	mean   legend.Weighting // see legend.Legend.RunningMean
	*merged
}

// merged aggregates the records of all journals, and tracks what Poll has returned.
type merged struct {
	journals []*nodeJournal
	start    journal.Record          // the latest start record
	newest   time.Time               // time of the latest record
	over     bool                    // the run is finished
	result   Result                  // if it is
	base     map[string]train.Number // see Run.Base
	scored   []report.Period         // see Periods.Scored
	steps    curve
	epochs   epochs
	events   events
	activity journal.Record       // the latest progress record
	lostAt   map[string]time.Time // when each node was last reported as lost

	known Run // what Poll has returned, without lists
	clock clock
}

// Open reads the journals in the run directory of a node, or of a launch with a subdirectory for each node. It fails if they belong to
// several runs. The error wraps fs.ErrNotExist if there is no journal.
func Open(dir string) (*History, error) {
	h := &History{dir: dir, now: time.Now, merger: journal.NewMerger(dir), merged: &merged{}}
	if l, _ := legend.OfNode(rundir.Dir(dir)); l != nil { // whoever shows the run reports a corrupt legend
		h.mean = l.RunningMean
	}
	if err := h.read(); err != nil {
		return nil, err
	}
	h.changes()
	return h, nil
}

// Poll reads what the nodes have written since the last call, or since Open, and returns the changes. See Run for how to merge them.
func (h *History) Poll() (Run, error) {
	if err := h.read(); err != nil {
		return Run{}, err
	}
	return h.changes(), nil
}

// read adds the new lines of all journals.
func (h *History) read() error {
	if err := h.merger.Update(func() { h.merged = &merged{} }, h.add); err != nil {
		return err
	}
	h.steps.order()
	return h.merger.CheckOneRun()
}

// journal returns the summary of a journal, and creates it if the journal is new.
func (h *History) journal(s *journal.Source) *nodeJournal {
	if i := slices.IndexFunc(h.journals, func(j *nodeJournal) bool { return j.Source == s }); i >= 0 {
		return h.journals[i]
	}
	h.journals = append(h.journals, &nodeJournal{Source: s})
	return h.journals[len(h.journals)-1]
}

// nodeJournal summarizes the journal of one node.
type nodeJournal struct {
	*journal.Source
	step  time.Time // when the state changed last; zero if the process has not changed it yet
	world int       // number of nodes in the last step

	updated    time.Time // when the process completed its last update; zero before its first
	lastUpdate uint64    // the step of that update

	running bool            // a process has started training, and has not recorded its end
	end     *journal.Record // of the last process that has started training; nil if it has none
	standby bool            // the node has not trained since it was on standby

	first int     // its first microbatch in the last step, which increases with its rank
	work  float64 // microbatches that it computes in a step, as a moving average
}

func (h *History) add(s *journal.Source, r *journal.Record) {
	j := h.journal(s)
	if r.Time.After(h.newest) {
		h.newest = r.Time
	}
	switch r.T {
	case "start":
		j.step, j.updated, j.running, j.end, j.standby = time.Time{}, time.Time{}, true, nil, false
		if !r.Time.Before(h.start.Time) {
			h.start = *r
		}
	case "end":
		j.running, j.end = false, new(*r)
		if r.Model != "" && j.Run == h.merger.Fingerprint() {
			h.result.ModelSHA256, h.result.BestEpoch, h.result.RestoredBase = r.Model, r.Epoch, r.RestoredBase
		}
	case "assessment":
		if j.Run == h.merger.Fingerprint() {
			h.result.Assessment = r.Assessment
		}
	case "periods":
		h.addPeriods(r.Periods)
	case "base":
		h.base = byName(r.Values)
	case "progress":
		j.standby = r.Text == journal.OnStandby
		if r.Activity != nil && !r.Time.Before(h.activity.Time) {
			h.activity = *r
		}
	case "event":
		h.events.add(j.Node, r)
		h.addLoss(r)
	case "epoch":
		if !h.isUndone(j, r) {
			h.epochs.add(r, j.world)
		}
	case "step":
		h.addStep(j, r)
	}
}

func (h *History) addStep(j *nodeJournal, r *journal.Record) {
	took := r.Took()
	if r.IsUpdate() {
		// The time since the last update includes validation, and attempts that a failure has interrupted. It is
		// rounded to milliseconds, so it may be less than the step's own duration, but its errors cancel.
		if !j.updated.IsZero() && j.lastUpdate == r.Step-r.UpdateSteps() && !r.Time.Before(j.updated) {
			took = r.Time.Sub(j.updated)
		}
		j.updated, j.lastUpdate = r.Time, r.Step
	}
	j.step, j.standby = r.Time, false
	if h.isUndone(j, r) {
		return
	}
	switch r.Kind {
	case string(step.Update):
		j.computed(r)
		h.steps.add(r, took)
	case string(step.Finish):
		h.over = true
	}
}

func (h *History) isUndone(j *nodeJournal, r *journal.Record) bool {
	return h.merger.Superseded(j.Run, r) || h.merger.RolledBack(r)
}

// Flaws lists the journal lines that were changed, removed, inserted or moved. History ignores them.
func (h *History) Flaws() []journal.Flaw { return h.merger.Flaws() }

// Torn returns the number of lines that killed nodes left incomplete. It can include the last line of a run in progress.
func (h *History) Torn() int {
	torn, _ := h.merger.Lines()
	return torn
}
