package report

import "time"

// Ready reports that a node has started, and the addresses on which it listens.
type Ready struct {
	Node        string `json:"node"`           // name of the node
	Incarnation uint64 `json:"incarnation"`    // random number that changes each time the node starts
	PID         int    `json:"pid"`            // process ID
	GRPC        string `json:"grpc"`           // host:port of the gRPC server, for "dlnode status"
	Gossip      string `json:"gossip"`         // host:port of the membership protocol, for --join
	HTTP        string `json:"http,omitempty"` // URL of the live page, such as http://127.0.0.1:7001; absent if there is none
	Trajectory  string `json:"trajectory"`     // run fingerprint, in hex
}

// Progress is the progress of a run as one node sees it.
type Progress struct {
	Node        string  `json:"node"`              // name of the reporting node
	Coordinator string  `json:"coordinator"`       // name of the node that coordinates membership changes
	Generation  uint64  `json:"generation"`        // number of the current view; increases with each membership change
	World       int     `json:"world"`             // world size: the number of nodes in the current view; 0 between views
	Transition  uint64  `json:"transition"`        // state version: counts updates, evaluations and other changes of the training state
	Step        uint64  `json:"step"`              // number of completed steps
	Steps       uint64  `json:"steps"`             // total number of steps; after early stopping, the number of completed steps
	Epoch       int     `json:"epoch"`             // current epoch, starting at 1
	Epochs      int     `json:"epochs"`            // total number of epochs
	Samples     uint64  `json:"samples"`           // number of samples that all nodes have trained on since step 0
	Values      []Value `json:"values"`            // running means of loss and metrics in this epoch, followed by the last validation results
	Waiting     string  `json:"waiting,omitempty"` // what the node is waiting for; absent if it is not waiting
	Tokens      bool    `json:"tokens,omitempty"`  // Values are means over the tokens of a language model
	Activity

	// Period is the number of the period that the epoch learns, if the job has periods.
	Period int `json:"period,omitempty"`

	Feed *FeedPace `json:"feed,omitempty"` // present if the job's feed has the training batches

	Age float64 `json:"age_seconds,omitempty"` // how long ago the node has measured this progress; absent if it is current
}

// FeedPace compares the speed of a node with that of its feed, since its process has started.
type FeedPace struct {
	Samples uint64  `json:"samples"`        // of the steps in which the node has taken part, on all nodes
	Seconds float64 `json:"seconds"`        // that these steps took once they had their batches
	Waited  float64 `json:"waited_seconds"` // for those batches, apart from the first one of each epoch
	Copying float64 `json:"copy_seconds"`   // the part of that wait in which the batches were written, and on their way
}

// currentFor is how long a Progress counts as current. Nodes report it about five times a second.
const currentFor = 2 * time.Second

// Aged returns the progress as it is passed on some time after the node has measured it.
func (p Progress) Aged(age time.Duration) Progress {
	if age >= currentFor {
		p.Age = age.Round(time.Second).Seconds()
	}
	return p
}

// AgeDuration returns p.Age as a duration.
func (p Progress) AgeDuration() time.Duration { return time.Duration(p.Age * float64(time.Second)) }

// Activity describes the work between two steps, and estimates how long the run will take.
type Activity struct {
	Doing string  `json:"doing,omitempty"`              // "training", or a text such as "validating" or "copying the state"; absent in steps of less than a second
	Part  float64 `json:"part,omitempty"`               // the fraction of that step, validation or copy that is done on this node
	Left  float64 `json:"seconds_left,omitempty"`       // estimated time until the last step is validated, or until the model is copied; absent if it is not known
	Rate  float64 `json:"samples_per_second,omitempty"` // training samples of the whole cluster per second of wall-clock time, which includes validation
}

// Training is the value of [Activity.Doing] during a step.
const Training = "training"

// EpochEnd reports an epoch that has ended, including its validation if the job has one.
type EpochEnd struct {
	Node   string  `json:"node"`   // name of the reporting node
	Epoch  int     `json:"epoch"`  // number of the epoch, starting at 1
	Epochs int     `json:"epochs"` // total number of epochs
	Step   uint64  `json:"step"`   // number of completed steps
	Steps  uint64  `json:"steps"`  // total number of steps
	Values []Value `json:"values"` // mean training loss and metrics, followed by the validation results

	LR Number `json:"learning_rate"` // learning rate of its last step

	Tokens bool `json:"tokens,omitempty"` // as in Progress
	Period int  `json:"period,omitempty"` // likewise
}
