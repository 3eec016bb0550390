package report

import (
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/bridge"
)

// A Line is one report of a running node. Exactly one field is set. "dlnode run --events" prints each Line as a line of JSON.
type Line struct {
	Ready    *Ready    `json:"ready,omitempty"`    // when the node has started
	Progress *Progress `json:"progress,omitempty"` // about five times a second
	Epoch    *EpochEnd `json:"epoch,omitempty"`    // after each epoch
	Event    *Event    `json:"event,omitempty"`    // when something happens, such as a node failure
	Result   *Result   `json:"result,omitempty"`   // when the node has stopped

	// EpochState is printed by "dlnode train --events" and "dlnode launch --events", with checkpoint.epoch_states.
	EpochState *EpochState `json:"epoch_state,omitempty"`

	// Batches is printed by the same commands, with batch_logs. It precedes the Epoch of its batches.
	Batches *BatchLogs `json:"batches,omitempty"`
}

// BatchLogs holds the results of consecutive batches.
type BatchLogs struct {
	Logs []BatchLog `json:"logs"`
}

// BatchLog holds the results of an epoch, or of a validation on the batches of a feed, up to one of its batches.
type BatchLog struct {
	Transition uint64   `json:"transition"`           // version of the state after the batch
	Epoch      int      `json:"epoch"`                // number of the epoch, starting at 1
	Batch      uint64   `json:"batch"`                // number of the batch within it, starting at 0
	Validation bool     `json:"validation,omitempty"` // whether the batch has validation samples
	Last       bool     `json:"last,omitempty"`       // whether it ends the training or the validation of its epoch
	Values     []Number `json:"values"`               // running means of the loss and the metrics, as in Result.Scalars

	// Results has the elements of the tensors that the step of a program returns to the writer of its feed. If they are
	// large, they are in a file of the directory checkpoints/epoch-states/results instead, which the reader deletes.
	Results     []byte `json:"results,omitempty"`
	ResultsFile string `json:"results_file,omitempty"` // its name, which ends in its CRC-32
}

// EpochState locates the state after an epoch and its validation, before any best weights are restored.
type EpochState struct {
	Epoch int    `json:"epoch"` // number of the epoch, starting at 1
	Dir   string `json:"dir"`   // absolute path of a checkpoint, which the reader renames and then deletes
}

// Result describes how a node's run ended. A node that is stopped does not wait for the digests of a model that has more than 1 GiB in
// float32, so ModelSHA256 and StateSHA256 may then be empty. [checkpoint.ModelDigest] and [checkpoint.Digest] compute them.
type Result struct {
	Node        string      `json:"node"`                  // name of the node
	Finished    bool        `json:"finished"`              // whether training is complete; false if the node stopped earlier
	Reason      string      `json:"reason"`                // why the node stopped, such as "finished" or "left"
	Error       string      `json:"error,omitempty"`       // the error that stopped it, if any
	Transition  uint64      `json:"transition"`            // version of the final state
	Step        uint64      `json:"step"`                  // number of completed steps
	ModelSHA256 string      `json:"model_sha256"`          // SHA-256 of model.safetensors, in hex
	StateSHA256 string      `json:"state_sha256"`          // SHA-256 of the whole training state, in hex
	Checkpoint  string      `json:"checkpoint,omitempty"`  // path of the latest checkpoint that this process wrote
	Scalars     []string    `json:"scalars"`               // names of the loss and the metrics in History, in order
	History     []Epoch     `json:"history"`               // results of all completed epochs, including those before resuming
	ClassNames  []string    `json:"class_names,omitempty"` // labels of the rows and columns of the confusion matrices
	Repeats     uint64      `json:"repeated_attempts"`     // number of retries of steps in the whole run
	Phases      PhaseMillis `json:"phases_ms"`             // mean time per step in this process, by phase
	Speedup     *Speedup    `json:"speedup,omitempty"`     // of the whole run if it is finished, else the last measurement; nil for a single node
	SavedEpoch  int         `json:"saved_epoch,omitempty"` // the epoch whose weights the final model has; 0 if the run is not finished

	// Warnings lists what train.Observer.Warning has received. Only train.Run sets it, also if it fails.
	Warnings []string `json:"-"`

	// RestoredBase reports that the final model has the initial weights, because they are better than the best epoch. SavedEpoch is then 0.
	RestoredBase bool `json:"restored_base,omitempty"`

	// Base has the validation results of trained initial weights, in the order of Scalars. It is nil if the run is not finished, or has not
	// recorded them.
	Base []Number `json:"base,omitempty"`

	// Periods has the scores of the latest periods, if the job learns a table in the order of time. It includes
	// those of the runs that this one continues.
	Periods []Period `json:"periods,omitempty"`

	// Standby reports that the node left while it was on standby, so the run may be far ahead of Step.
	Standby bool `json:"standby,omitempty"`

	// PositiveClass names the positive class of metrics such as recall, as in "fraud (precision, recall)". It is empty if there are none.
	PositiveClass string `json:"positive_class,omitempty"`

	// Assessment compares the final model with a trivial baseline. It is nil if the run is not finished, if the node was stopped
	// meanwhile, and if the node has only a part of the data.
	Assessment *Assessment `json:"assessment,omitempty"`

	//lint:ignore U1000 package bridge calls the promoted methods
	hidden[*checkpoint.Snapshot] // internal; use Snapshot
}

// Snapshot returns the node's final training state, for [checkpoint.Store.Save] or infer.FromSnapshot. It must not be modified. It is
// nil if the node had no state yet, and in a Result that was decoded from JSON.
func (r Result) Snapshot() *checkpoint.Snapshot { return (*bridge.Of(&r)).Widened() }

// hidden is embedded in the types that have an internal part for other packages of this module.
//
//lint:ignore U1000 it is only embedded
type hidden[T any] = bridge.Hidden[T]
