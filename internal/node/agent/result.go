package agent

import (
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/train/report"
)

// Line is the internal form of train.Line, one report of a running node. Exactly one field is set.
type Line struct {
	Ready    *report.Ready
	Progress *report.Progress
	Epoch    *report.EpochEnd
	Event    *report.Event
	Result   *Result
}

// Result is the internal form of train.Result, which documents the fields.
type Result struct {
	Node, Reason, Error       string
	Finished                  bool
	Transition, Step, Repeats uint64
	ModelSHA256, StateSHA256  string
	Checkpoint                string
	Scalars, ClassNames       []string
	History                   []report.Epoch
	Phases                    report.PhaseMillis
	Speedup                   *report.Speedup
	PositiveClass             string
	SavedEpoch                int
	Assessment                *report.Assessment
	Snapshot                  *checkpoint.Snapshot
}
