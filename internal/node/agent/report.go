package agent

import (
	"math"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/node/speedup"
	"github.com/dlnode/dlnode/train/report"
)

// Line is a report of a node to the process that started it. "dlnode run" prints each as a JSON object on a line of standard
// output. Exactly one field is set.
type Line struct {
	Ready    *Ready         `json:"ready,omitempty"`
	Progress *Progress      `json:"progress,omitempty"`
	Epoch    *EpochEnd      `json:"epoch,omitempty"`
	Event    *replica.Event `json:"event,omitempty"`
	Result   *Result        `json:"result,omitempty"`
}

// Ready says that a node listens, and where.
type Ready struct {
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"`
	PID         int    `json:"pid"`
	GRPC        string `json:"grpc"`           // host:port for "dlnode status"
	Gossip      string `json:"gossip"`         // host:port for --join
	HTTP        string `json:"http,omitempty"` // address of the live page, such as http://127.0.0.1:7001; absent without one
	Trajectory  string `json:"trajectory"`     // run fingerprint, in hex
}

// Progress is how far a run is, as one node sees it.
type Progress struct {
	Node        string         `json:"node"`
	Coordinator string         `json:"coordinator"` // name of the node
	Generation  uint64         `json:"generation"`
	World       int            `json:"world"`      // number of members of the running view; 0 if there is none
	Transition  uint64         `json:"transition"` // state version
	Step        uint64         `json:"step"`       // number of completed steps
	Steps       uint64         `json:"steps"`      // of the whole job; after early stopping, the completed ones
	Epoch       int            `json:"epoch"`      // the current one, from 1
	Epochs      int            `json:"epochs"`
	Samples     uint64         `json:"samples"`           // trained on since step 0, by all nodes
	Values      []report.Value `json:"values"`            // means of this epoch so far, then those of the last validation
	Waiting     string         `json:"waiting,omitempty"` // what the node waits for; "" if it does not
}

// EpochEnd is an epoch that has ended and, if the job validates, was evaluated.
type EpochEnd struct {
	Node   string         `json:"node"`
	Epoch  int            `json:"epoch"` // from 1
	Epochs int            `json:"epochs"`
	Step   uint64         `json:"step"` // number of completed steps
	Steps  uint64         `json:"steps"`
	Values []report.Value `json:"values"` // means of the epoch, then those of its validation
}

// Result is how a node's run ended.
type Result struct {
	Node        string          `json:"node"`
	Finished    bool            `json:"finished"` // the run is complete; false if the node left before
	Reason      string          `json:"reason"`
	Error       string          `json:"error,omitempty"`
	Transition  uint64          `json:"transition"`
	Step        uint64          `json:"step"`
	ModelSHA256 string          `json:"model_sha256"` // of model.safetensors
	StateSHA256 string          `json:"state_sha256"` // of the whole state
	Checkpoint  string          `json:"checkpoint,omitempty"`
	Scalars     []string        `json:"scalars"` // names of the figures in History
	History     []report.Epoch  `json:"history"`
	ClassNames  []string        `json:"class_names,omitempty"` // of the rows and columns of the confusion matrices
	Repeats     uint64          `json:"repeated_attempts"`
	Phases      PhaseMillis     `json:"phases_ms"`         // as in Status
	Speedup     *speedup.Report `json:"speedup,omitempty"` // as in Status, at the end

	snapshot *checkpoint.Snapshot
}

// Snapshot returns the whole state with which the node has ended, which package checkpoint writes and step.NewPredictor reads. It
// must not be changed. It is nil if the node had no state yet, and in a Result that was read from JSON.
func (r Result) Snapshot() *checkpoint.Snapshot { return r.snapshot }

// Status is the answer to "dlnode status".
type Status struct {
	Ready
	Job        string           `json:"job"`
	State      string           `json:"state"` // starting, waiting, copying, training, evaluating, standby or finished
	Progress   Progress         `json:"progress"`
	View       string           `json:"view"` // name of the running view, in hex
	Members    []MemberStatus   `json:"members"`
	Others     []MemberStatus   `json:"others"` // live nodes outside the view
	Rate       float64          `json:"samples_per_second"`
	Speedup    *speedup.Report  `json:"speedup,omitempty"` // against the fastest node alone; absent for one node, and in the first second
	LR         report.Number    `json:"learning_rate"`     // of the last step
	Phases     PhaseMillis      `json:"phases_ms"`         // mean of the steps in this process
	Totals     PhaseTotals      `json:"phases_total_ms"`   // their sum
	Ahead      string           `json:"ahead"`             // always the same; kept for programs that read it
	Counters   replica.Counters `json:"counters"`
	CPUSeconds float64          `json:"cpu_seconds"` // of this process since its start; 0 if the system doesn't report it
	Allocated  uint64           `json:"allocated"`   // number of heap objects allocated since the start of the process
	Events     []replica.Event  `json:"events"`      // the last 200, oldest first
	Since      time.Time        `json:"since"`       // start of this incarnation
	History    []report.Epoch   `json:"history"`
	Scalars    []string         `json:"scalars"`
	ClassNames []string         `json:"class_names,omitempty"`    // of the rows and columns of the confusion matrices
	Checkpoint string           `json:"checkpoint,omitempty"`     // path of the newest one that this process wrote
	SavedAt    time.Time        `json:"checkpoint_time,omitzero"` // when it was complete
	CopyError  string           `json:"copy_error,omitempty"`     // why checkpoints can't be copied to the bucket now
	Model      string           `json:"model_sha256,omitempty"`   // of the final model, once the run is finished and the model is on disk
	Goroutines int              `json:"goroutines"`               // of this process
}

// MemberStatus is what a node knows about one node of the cluster.
type MemberStatus struct {
	Node        string  `json:"node"`
	Addr        string  `json:"addr"`
	Zone        string  `json:"zone,omitempty"`
	Rank        int     `json:"rank"` // -1 outside the view
	Role        string  `json:"role"` // coordinator, worker, standby, joining, leaving, or finished: it has the final state
	Transition  uint64  `json:"transition"`
	Entry       uint64  `json:"entry"` // generation in which it became a member; 0 if it has not
	Speed       float64 `json:"samples_per_second"`
	Self        bool    `json:"self,omitempty"`
	Incarnation uint64  `json:"incarnation"`
	Lag         float64 `json:"lag_seconds,omitempty"`     // on standby: since the members had its state; that much training is lost if all of them die
	MaxLag      float64 `json:"max_lag_seconds,omitempty"` // on standby: the lag at which it expects a newer state
}

// PhaseMillis is the mean time of a step and of its parts, in milliseconds. The step is the sum of Compute, Reduce and Update.
type PhaseMillis struct {
	Data    float64 `json:"data"`    // part of Compute: waiting for samples, mean over threads
	Read    float64 `json:"read"`    // reading and augmenting samples, sum over all threads; mostly in the background
	Compute float64 `json:"compute"` // waiting for data, forward, backward, rounding
	Round   float64 `json:"round"`   // part of Compute: rounding gradients to integers and adding them, sum over threads
	Reduce  float64 `json:"reduce"`  // all-reduce, with waiting for the slowest node
	Update  float64 `json:"update"`  // checking the result, updating the state, and all else between two steps
	Stall   float64 `json:"stall"`   // copying the state for a checkpoint; mean of the copies, not of the steps
}

// PhaseTotals is the time that all steps in this process took, with their number. No part ever decreases.
type PhaseTotals struct {
	PhaseMillis
	Steps  uint64 `json:"steps"`  // without evaluations
	Copies uint64 `json:"copies"` // of the state, for which Stall is the time
}

// means returns the mean times, in whole microseconds.
func (t PhaseTotals) means() PhaseMillis {
	mean := func(sum float64, n uint64) float64 { return math.Round(1000*sum/float64(max(n, 1))) / 1000 }
	return PhaseMillis{
		Data: mean(t.Data, t.Steps), Read: mean(t.Read, t.Steps), Compute: mean(t.Compute, t.Steps), Round: mean(t.Round, t.Steps),
		Reduce: mean(t.Reduce, t.Steps), Update: mean(t.Update, t.Steps), Stall: mean(t.Stall, t.Copies),
	}
}

// Waiting returns the share of a step, from 0 to 1, in which the node waited for samples.
func (p PhaseMillis) Waiting() float64 {
	if step := p.Compute + p.Reduce + p.Update; step > 0 {
		return p.Data / step
	}
	return 0
}
