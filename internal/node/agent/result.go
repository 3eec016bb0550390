package agent

import (
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/train/report"
)

// Line is one report of a running node. Exactly one field is set. "dlnode run --events" prints each Line as a line of JSON.
type Line struct {
	Ready    *report.Ready    `json:"ready,omitempty"`    // when the node has started
	Progress *report.Progress `json:"progress,omitempty"` // about five times a second
	Epoch    *report.EpochEnd `json:"epoch,omitempty"`    // after each epoch
	Event    *report.Event    `json:"event,omitempty"`    // when something happens, such as a node failure
	Result   *Result          `json:"result,omitempty"`   // when the node has stopped
}

// Result describes how a node's run ended.
type Result struct {
	Node        string             `json:"node"`                  // name of the node
	Finished    bool               `json:"finished"`              // whether training is complete; false if the node stopped earlier
	Reason      string             `json:"reason"`                // why the node stopped, such as "finished" or "left"
	Error       string             `json:"error,omitempty"`       // the error that stopped it, if any
	Transition  uint64             `json:"transition"`            // version of the final state
	Step        uint64             `json:"step"`                  // number of completed steps
	ModelSHA256 string             `json:"model_sha256"`          // SHA-256 of model.safetensors, in hex
	StateSHA256 string             `json:"state_sha256"`          // SHA-256 of the whole training state, in hex
	Checkpoint  string             `json:"checkpoint,omitempty"`  // path of the latest checkpoint that this process wrote
	Scalars     []string           `json:"scalars"`               // names of the loss and the metrics in History, in order
	History     []report.Epoch     `json:"history"`               // results of all completed epochs
	ClassNames  []string           `json:"class_names,omitempty"` // labels of the rows and columns of the confusion matrices
	Repeats     uint64             `json:"repeated_attempts"`     // number of retries of steps in the whole run
	Phases      report.PhaseMillis `json:"phases_ms"`             // mean time per step in this process, by phase
	Speedup     *report.Speedup    `json:"speedup,omitempty"`     // the last measurement; nil for a single node

	snapshot *checkpoint.Snapshot
}

// Snapshot returns the node's final training state, which can be saved with package checkpoint or used for inference. The caller must
// not modify it. It is nil if the node had no state yet, and in a Result that was decoded from JSON.
func (r Result) Snapshot() *checkpoint.Snapshot { return r.snapshot }
