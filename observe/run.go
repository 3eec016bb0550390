package observe

import "github.com/dlnode/dlnode/train"

// Update is a line of the stream that a page reads. The first line has everything, the others what has changed since.
type Update struct {
	Runs   []Run   `json:"runs,omitempty"`
	Search *Search `json:"search,omitempty"` // the whole of it

	// Pages are the addresses of the pages of all nodes, such as http://127.0.0.1:7001, that of this node first. If the stream
	// ends, the reader goes on with another one.
	Pages []string `json:"pages,omitempty"`
}

// Run is a run, or what has changed in it. A reader keeps a field that is absent, and replaces one that is there. But it adds to
// what it has: Epochs by Epoch.Number, Steps by number, Events by Event.ID, Samples by epoch.
type Run struct {
	ID   string `json:"id"`             // the same on all nodes
	Name string `json:"name,omitempty"` // of the run directory, or else of the job
	Job  string `json:"job,omitempty"`

	State    string         `json:"state,omitempty"` // as in train.Status; for a run that is read from files and does not go on: "finished" or "stopped"
	Waiting  string         `json:"waiting,omitempty"`
	Progress *Progress      `json:"progress,omitempty"`
	Result   *Result        `json:"result,omitempty"`  // once the run is finished
	Scalars  []string       `json:"scalars,omitempty"` // loss and metrics, without those of the validation: "loss", "accuracy"
	Epochs   []Epoch        `json:"epochs,omitempty"`
	Steps    *Steps         `json:"steps,omitempty"`
	Events   []Event        `json:"events,omitempty"`
	Nodes    []Node         `json:"nodes,omitempty"` // all that are known now
	Speedup  *Speedup       `json:"speedup,omitempty"`
	Classes  []string       `json:"classes,omitempty"`
	Confused *Confusion     `json:"confusion,omitempty"` // of the newest epoch that was evaluated
	Samples  *Predictions   `json:"predictions,omitempty"`
	Layers   []Layer        `json:"layers,omitempty"`
	Settings map[string]any `json:"settings,omitempty"` // hyper-parameters: "batch", "optimizer.learning_rate"
}

// Progress is how far a run is. Times are seconds since its start, without the pauses in which no node ran.
type Progress struct {
	Epoch  int     `json:"epoch"` // the current one, from 1
	Epochs int     `json:"epochs"`
	Step   uint64  `json:"step"` // number of completed steps
	Steps  uint64  `json:"steps"`
	At     float64 `json:"at"`             // time now
	Left   float64 `json:"left,omitempty"` // estimated time until the end; 0 if it isn't known
	Rate   float64 `json:"samples_per_second"`
	World  int     `json:"world"` // number of nodes that train together
}

// Result is how a run has ended.
type Result struct {
	ModelSHA256 string `json:"model_sha256,omitempty"`
	BestEpoch   int    `json:"best_epoch,omitempty"`
}

// Epoch is an epoch that has ended.
type Epoch struct {
	Number int                     `json:"epoch"` // from 1
	Step   uint64                  `json:"step"`
	At     float64                 `json:"at"`
	LR     train.Number            `json:"learning_rate"`
	Values map[string]train.Number `json:"values"` // "loss", "val_accuracy"

	WithinRound bool `json:"within_round,omitempty"` // its values are those of a later epoch: see train.Epoch
}

// Steps are points of the curves within epochs, as columns of equal length. Of a long run there are only some steps, evenly spread.
type Steps struct {
	Step  []uint64       `json:"step"`
	At    []float64      `json:"at"`                 // never decreases
	Loss  []train.Number `json:"loss"`               // mean of the steps since the point before
	Rate  []float64      `json:"samples_per_second"` // of these steps
	World []int          `json:"world"`              // number of nodes in the step
}

// Event is what happened to the nodes: one that was lost, or a checkpoint.
type Event struct {
	ID   string  `json:"id"` // the same on all nodes that report it
	At   float64 `json:"at"`
	Step uint64  `json:"step"`
	Kind string  `json:"kind"` // as in docs/guides/monitoring.md: "lost", "joined", "left", "view", "checkpoint"
	Node string  `json:"node,omitempty"`
	Text string  `json:"text"`
}

// Node is a node of the cluster.
type Node struct {
	Name   string             `json:"name"`
	Role   string             `json:"role"` // as in train.MemberStatus, or "lost"
	State  string             `json:"state,omitempty"`
	Zone   string             `json:"zone,omitempty"`
	Rank   int                `json:"rank"` // -1 outside the view
	Speed  float64            `json:"samples_per_second"`
	Share  float64            `json:"share"`                 // of the work, from 0 to 1
	Phases *train.PhaseMillis `json:"phases_ms,omitempty"`   // mean of a step
	Lag    float64            `json:"lag_seconds,omitempty"` // of a node on standby
	Self   bool               `json:"self,omitempty"`        // the node that serves the page
}

// Speedup says how much faster the nodes are than the fastest one alone, in the sentences of train.Speedup. Both are empty for a
// single node.
type Speedup struct {
	Summary string `json:"summary,omitempty"`
	Advice  string `json:"advice,omitempty"`
}

// Confusion counts samples of each class (row) by the predicted class (column).
type Confusion struct {
	Epoch  int        `json:"epoch"`
	Counts [][]uint64 `json:"counts"`
	Part   string     `json:"part,omitempty"` // of the data: Validation, which is the default, or Training
	Of     int        `json:"of,omitempty"`   // how many samples the part has, if only some of them were counted, from all over it
}

// Parts of the data.
const (
	Validation = "validation"
	Training   = "training" // if there is no other
)

// Predictions are what the model of an epoch says about some samples, the same ones in each epoch.
type Predictions struct {
	Epoch   int          `json:"epoch"`
	Part    string       `json:"part,omitempty"` // as in Confusion
	Samples []Prediction `json:"samples"`

	// Earlier has what the models of other epochs have said, evenly spread and in order. Their samples are in the same order, and have
	// only what is not the same in all epochs.
	Earlier []Predictions `json:"earlier,omitempty"`
}

// Prediction is what the model says about a sample. If the model has several outputs, it is what the first one says.
type Prediction struct {
	Sample  string   `json:"sample,omitempty"`  // its name, or its number
	Picture string   `json:"picture,omitempty"` // a data: URL
	Text    string   `json:"text,omitempty"`    // the beginning of a text, or the cells of a table's row
	Name    string   `json:"name,omitempty"`    // of the output, if there are several
	Label   string   `json:"label,omitempty"`   // the true class or value
	Output  []Choice `json:"output"`            // the likeliest classes, or the predicted values
	Right   *bool    `json:"right,omitempty"`   // absent if no class is predicted
	Others  []Answer `json:"others,omitempty"`  // what the other outputs say
}

// Answer is what one of several outputs says about a sample. The fields are as in Prediction.
type Answer struct {
	Name   string   `json:"name"` // of the output
	Label  string   `json:"label"`
	Output []Choice `json:"output"`
	Right  *bool    `json:"right,omitempty"`
}

// Choice is a class with its probability, or a predicted value, with its name if there are several.
type Choice struct {
	Class string       `json:"class,omitempty"`
	Value train.Number `json:"value"`
}

// Layer is a layer of the model.
type Layer struct {
	Name       string   `json:"name"`
	Kind       string   `json:"kind"`
	Shape      []int    `json:"shape"` // of the output of one sample
	Parameters int      `json:"parameters"`
	Inputs     []string `json:"inputs,omitempty"` // names of the layers that it reads, if not the one before
	Frozen     bool     `json:"frozen,omitempty"`
}

// Search is a search for good hyper-parameters.
type Search struct {
	Name       string   `json:"name"`
	Objective  string   `json:"objective"` // "val_accuracy"
	Maximize   bool     `json:"maximize,omitempty"`
	Parameters []string `json:"parameters"`
	Trials     []Trial  `json:"trials"`
	Planned    int      `json:"planned"` // number of trials that the search will have
}

// Trial is a trial of a search.
type Trial struct {
	Number int            `json:"trial"`
	State  string         `json:"state"`           // "training", "complete", "stopped", "failed"
	Values map[string]any `json:"values"`          // by parameter
	Score  *train.Number  `json:"score,omitempty"` // the best value of the objective so far
	Curve  []train.Number `json:"curve,omitempty"` // the objective after each epoch
}
