package report

import "time"

// Status describes a running node and its view of the cluster. "dlnode status --json" prints it.
type Status struct {
	Ready
	Job        string         `json:"job"`                      // name of the job
	State      string         `json:"state"`                    // starting, waiting, copying, training, evaluating, standby, finished, stopping, stopped, idle (no run or no node), or unknown (no answer)
	Progress   Progress       `json:"progress"`                 // progress of the run
	View       string         `json:"view"`                     // name of the current view, in hex; "" between views
	Members    []MemberStatus `json:"members"`                  // nodes in the current view
	Others     []MemberStatus `json:"others"`                   // live nodes outside the view
	Lost       []MemberStatus `json:"lost,omitempty"`           // nodes that failed in the last ten minutes
	Holdings   []Holding      `json:"holdings,omitempty"`       // what each live node has; absent while no nodes train
	Rate       float64        `json:"samples_per_second"`       // throughput of the whole cluster, as in Progress
	Speedup    *Speedup       `json:"speedup,omitempty"`        // relative to the fastest node alone; absent for one node, and in the first second
	LR         Number         `json:"learning_rate"`            // learning rate of the last step
	Phases     PhaseMillis    `json:"phases_ms"`                // mean time per step in this process, by phase
	Totals     PhaseTotals    `json:"phases_total_ms"`          // total time of these steps, by phase
	Ahead      string         `json:"ahead"`                    // a constant text
	Counters   Counters       `json:"counters"`                 // totals since the process started
	CPUSeconds float64        `json:"cpu_seconds"`              // CPU time of this process; 0 if the system doesn't report it
	Allocated  uint64         `json:"allocated"`                // number of heap objects allocated since the process started
	Events     []Event        `json:"events"`                   // the last 200 events, oldest first
	Since      time.Time      `json:"since"`                    // when this incarnation of the node started
	History    []Epoch        `json:"history"`                  // results of all completed epochs
	Scalars    []string       `json:"scalars"`                  // names of the loss and the metrics in History, in order
	ClassNames []string       `json:"class_names,omitempty"`    // labels of the rows and columns of the confusion matrices
	Checkpoint string         `json:"checkpoint,omitempty"`     // path of the latest checkpoint that this process wrote
	SavedAt    time.Time      `json:"checkpoint_time,omitzero"` // when that checkpoint was complete
	CopyError  string         `json:"copy_error,omitempty"`     // why checkpoints currently can't be uploaded to the bucket
	Model      string         `json:"model_sha256,omitempty"`   // SHA-256 of the final model, once the run is finished and the model is saved
	Goroutines int            `json:"goroutines"`               // number of goroutines in this process

	AllReduce string `json:"all_reduce,omitempty"` // schedule of the last update, such as ring; absent for one node

	Device *Device `json:"device,omitempty"` // on which the node computes; absent for a job of layers

	PositiveClass string `json:"positive_class,omitempty"` // the class that metrics such as recall describe, as in "fraud (precision, recall)"

	Periods []Period `json:"periods,omitempty"` // the scores of the latest periods, if the job has periods

	Machines []MachineStatus `json:"machines,omitempty"` // all hosts or pods of a run with --hosts or --kubernetes
}

// Device describes the processor on which a node computes a traced step.
type Device struct {
	Name       string `json:"name"`                  // "cpu", or a GPU such as "cuda:0 (NVIDIA H200)"
	UsedBytes  int64  `json:"used_bytes,omitempty"`  // of the GPU's memory, by this node
	TotalBytes int64  `json:"total_bytes,omitempty"` // of the GPU's memory; 0 for the CPU
}

// MachineStatus describes a host or a pod, as the command has just seen it.
type MachineStatus struct {
	Name   string `json:"name"`             // as the user typed it, or the name of the pod
	State  string `json:"state"`            // running, scoring, finished, stopped, failed, idle (no node), or unknown (no answer)
	Step   uint64 `json:"step,omitempty"`   // of its newest checkpoint
	Has    string `json:"has,omitempty"`    // its saved results in words, such as "the checkpoint of step 12"
	Reason string `json:"reason,omitempty"` // why it does not take part in the run
}

// MemberStatus describes one node of the cluster, as the reporting node sees it.
type MemberStatus struct {
	Node        string  `json:"node"`                      // name of the node
	Addr        string  `json:"addr"`                      // host:port of its gRPC server
	Zone        string  `json:"zone,omitempty"`            // its rack or region, if configured
	Rank        int     `json:"rank"`                      // its rank in the all-reduce; -1 outside the view
	Role        string  `json:"role"`                      // coordinator, worker, standby, joining, leaving, lost, or finished (it has the final state)
	Transition  uint64  `json:"transition"`                // its state version
	Entry       uint64  `json:"entry"`                     // generation in which it became a member; 0 if it is not a member yet
	Speed       float64 `json:"samples_per_second"`        // its own throughput
	Self        bool    `json:"self,omitempty"`            // whether it is the reporting node
	Incarnation uint64  `json:"incarnation"`               // random number that changes each time the node starts
	Lag         float64 `json:"lag_seconds,omitempty"`     // on standby: age of its state, which is the training time lost if all members fail
	MaxLag      float64 `json:"max_lag_seconds,omitempty"` // on standby: the lag at which it expects a newer state

	Device *Device `json:"device,omitempty"` // as in Status; only "dlnode status" sets it, if the node answers

	Error string `json:"error,omitempty"` // with which a lost node has exited; a long one lacks its start
}

// Holding says which parts of a run a node has, and whether the run depends on its machine.
type Holding struct {
	Node       string `json:"node"`             // name of the node
	Data       bool   `json:"data"`             // it reads no data from other nodes
	Base       bool   `json:"base"`             // it has the model with its initial weights
	State      bool   `json:"state"`            // it has the current training state
	MayTurnOff bool   `json:"may_turn_off"`     // without its machine, the run continues from the current step
	Reason     string `json:"reason,omitempty"` // why MayTurnOff is false
}

// Counters holds a node's totals since its process started.
type Counters struct {
	Steps       uint64 `json:"steps"`                // state changes: optimizer steps, evaluations and others
	Views       uint64 `json:"views"`                // views that the node was a member of
	Lost        uint64 `json:"lost"`                 // views that ended because of a failure
	Repeats     uint64 `json:"repeated_attempts"`    // retries of a step, for example after an overflow
	Interrupted uint64 `json:"interrupted_attempts"` // attempts of a step that a failure interrupted
	Checkpoints uint64 `json:"checkpoints"`          // checkpoints written
	SaveErrors  uint64 `json:"checkpoint_errors"`    // checkpoints that could not be written
	BytesIn     uint64 `json:"bytes_in"`             // bytes received in all-reduces
	BytesOut    uint64 `json:"bytes_out"`            // bytes sent in all-reduces
	NodesLost   uint64 `json:"nodes_lost"`           // members of its views that failed or were expelled
	NodesLeft   uint64 `json:"nodes_left"`           // members that left gracefully
	NodesJoined uint64 `json:"nodes_joined"`         // members that joined
}
