package observe

import (
	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Update is one line of the stream that the live page reads. A line with "reset": true is complete, and replaces all
// earlier ones: the first line, and any line after a run has been replaced. Other lines hold only the changes.
type Update struct {
	Runs   []Run   `json:"runs,omitempty"`
	Search *Search `json:"search,omitempty"` // always complete

	// Pages holds the URLs of the pages of all nodes, such as http://127.0.0.1:7001, starting with this node's. If the stream ends, the
	// reader fails over to another one.
	Pages []string `json:"pages,omitempty"`
}

// Run describes a run, or the changes to it. To merge changes, a reader keeps the fields that are absent and replaces those that are
// present, except for these, which it merges by key: Epochs by Epoch.Number, Steps by step, Events by Event.ID, Samples by epoch.
type Run struct {
	ID   string `json:"id"`             // the same on all nodes
	Name string `json:"name,omitempty"` // of the run directory, or else of the job
	Job  string `json:"job,omitempty"`

	// State is as in train.Status. A run that does not train is "finished", "stopped" or "unreachable".
	State    string         `json:"state,omitempty"`
	Waiting  string         `json:"waiting,omitempty"`
	Error    string         `json:"error,omitempty"` // why the run or the page's node has failed, with the remedy
	Progress *Progress      `json:"progress,omitempty"`
	Result   *Result        `json:"result,omitempty"`  // once the run is finished
	Scalars  []string       `json:"scalars,omitempty"` // names of the training loss and metrics: "loss", "accuracy"
	Epochs   []Epoch        `json:"epochs,omitempty"`
	Steps    *Steps         `json:"steps,omitempty"`
	Events   []Event        `json:"events,omitempty"`
	Nodes    []Node         `json:"nodes,omitempty"` // all known nodes
	Speedup  *Speedup       `json:"speedup,omitempty"`
	Classes  []string       `json:"classes,omitempty"`
	Confused *Confusion     `json:"confusion,omitempty"` // of the saved model, or else the newest
	Samples  *Predictions   `json:"predictions,omitempty"`
	Layers   []Layer        `json:"layers,omitempty"`
	Settings map[string]any `json:"settings,omitempty"` // hyperparameters: "batch", "optimizer.learning_rate"
	Given    []string       `json:"given,omitempty"`    // paths of the fields that the job file sets, as job.Job.Given returns them

	PositiveClass string `json:"positive_class,omitempty"` // as in train.Status
	Tokens        bool   `json:"tokens,omitempty"`         // loss and metrics are means over the tokens of a language model

	// Legend says which direction of each metric is better, and which runs may be ranked. The live page gets a run
	// as [Run.Shown] returns it.
	Legend *legend.Legend `json:"legend,omitempty"`

	Periods *Periods `json:"periods,omitempty"` // nil unless the job learns a table in the order of time

	// Base holds the validation results before the first step, such as "val_loss", if the initial weights could already do the task.
	Base map[string]train.Number `json:"base,omitempty"`
}

// Progress is the progress of a run. Times are in seconds since its start, excluding the pauses in which no node was running.
type Progress struct {
	Epoch  int     `json:"epoch"`  // current epoch, starting at 1
	Epochs int     `json:"epochs"` // 0 if unknown, as is Steps
	Step   uint64  `json:"step"`   // number of completed steps
	Steps  uint64  `json:"steps"`
	At     float64 `json:"at"`             // elapsed time
	Left   float64 `json:"left,omitempty"` // estimated remaining time; 0 if unknown
	Rate   float64 `json:"samples_per_second"`
	World  int     `json:"world"`           // number of nodes that train together
	Doing  string  `json:"doing,omitempty"` // as in report.Activity
	Part   float64 `json:"part,omitempty"`  // likewise
}

// Result is the outcome of a finished run.
type Result struct {
	ModelSHA256  string `json:"model_sha256,omitempty"`
	BestEpoch    int    `json:"best_epoch,omitempty"`
	RestoredBase bool   `json:"restored_base,omitempty"` // as in train.Result

	Assessment *train.Assessment `json:"assessment,omitempty"` // once the final model has been compared with a baseline
	Scores     *scorecard.Card   `json:"scores,omitempty"`     // the content of scores.json; only the live page sets it
}

// Epoch holds the results of a completed epoch.
type Epoch struct {
	Number int                     `json:"epoch"` // starting at 1
	Step   uint64                  `json:"step"`
	At     float64                 `json:"at"`
	LR     train.Number            `json:"learning_rate"`
	Values map[string]train.Number `json:"values"` // "loss", "val_accuracy"

	WithinRound bool `json:"within_round,omitempty"` // its values are those of a later epoch: see train.Epoch
}

// Steps holds the per-step training curves as columns of equal length. A long run is downsampled evenly.
type Steps struct {
	Step  []uint64       `json:"step"`
	At    []float64      `json:"at"`                 // never decreases
	Loss  []train.Number `json:"loss"`               // mean over the steps since the previous point
	Rate  []float64      `json:"samples_per_second"` // per wall-clock time, over at least the last three seconds
	World []int          `json:"world"`              // number of nodes in the step

	// Values holds further columns like Loss, by the names in Run.Scalars. Only a client such as dlnode.torch has them.
	Values map[string][]train.Number `json:"values,omitempty"`
}

// Event is something that happened in a run, such as a node failure or a checkpoint.
type Event struct {
	ID   string  `json:"id"` // the same on all nodes that report it
	At   float64 `json:"at"`
	Step uint64  `json:"step"`
	Kind string  `json:"kind"` // a report.EventKind, such as "lost", "joined" or "checkpoint"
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
	Share  float64            `json:"share"`                 // its fraction of the work, from 0 to 1
	Phases *train.PhaseMillis `json:"phases_ms,omitempty"`   // mean time per step
	Lag    float64            `json:"lag_seconds,omitempty"` // age of the state of a standby node
	Self   bool               `json:"self,omitempty"`        // the node that serves the page

	Device *report.Device `json:"device,omitempty"` // nil for a job of layers, and if the run is read from files

	Holding *report.Holding `json:"holding,omitempty"` // what the node has, and whether it may be turned off; nil for a single node

	// Incarnation identifies the node's process. It is absent if the run is read from files.
	Incarnation uint64 `json:"incarnation,omitempty,string"`
}

// Speedup compares the cluster with its fastest node alone, in the sentences of train.Speedup. Both are empty for a single node.
type Speedup struct {
	Summary string `json:"summary,omitempty"`
	Advice  string `json:"advice,omitempty"`
}

// Confusion is a confusion matrix: it counts samples by true class (row) and predicted class (column).
type Confusion struct {
	Epoch  int        `json:"epoch"`
	Counts [][]uint64 `json:"counts"`
	Part   string     `json:"part,omitempty"` // the split: Validation (the default) or Training
	Of     int        `json:"of,omitempty"`   // size of the split, if only a subsample of it was counted
}

// Dataset splits.
const (
	Validation = "validation"
	Training   = "training" // if there is no validation split
)

// Predictions holds the predictions of one epoch's model for a fixed set of samples.
type Predictions struct {
	Epoch   int          `json:"epoch"`          // 0 is before training
	Part    string       `json:"part,omitempty"` // as in Confusion
	Samples []Prediction `json:"samples"`

	// Earlier holds the predictions of other epochs, evenly spaced and in order. Their samples are in the same order, and omit the fields
	// that are the same in all epochs.
	Earlier []Predictions `json:"earlier,omitempty"`
}

// Prediction is the model's prediction for one sample. For a model with several outputs, it describes the first one.
type Prediction struct {
	Sample  string   `json:"sample,omitempty"`  // its name or index
	Picture string   `json:"picture,omitempty"` // the image, as a data: URL
	Text    string   `json:"text,omitempty"`    // the start of a text, or the cells of a table row
	Name    string   `json:"name,omitempty"`    // of the output, if there are several
	Label   string   `json:"label,omitempty"`   // the true class or value
	Output  []Choice `json:"output"`            // the most likely classes, or the predicted values
	Right   *bool    `json:"right,omitempty"`   // whether the predicted class is correct; absent for regression
	Others  []Answer `json:"others,omitempty"`  // predictions of the other outputs
	Reply   *string  `json:"reply,omitempty"`   // for chats, the generated answer to the prompt in Text; Label is the answer in the data
	Pieces  []Piece  `json:"pieces,omitempty"`  // for a model that finds entities, the text divided at those; Label lists the true ones
}

// Piece is a predicted entity, or the text between two.
type Piece struct {
	Text  string `json:"text"`
	Type  string `json:"type,omitempty"`  // of an entity
	Wrong bool   `json:"wrong,omitempty"` // the data does not have this entity
}

// Answer is the prediction of one of several outputs. The fields are as in Prediction.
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
	Shape      []int    `json:"shape"` // output shape for one sample
	Parameters int      `json:"parameters"`
	Inputs     []string `json:"inputs,omitempty"` // names of its input layers, unless that is just the previous layer
	Frozen     bool     `json:"frozen,omitempty"`
}

// Search describes a hyperparameter search.
type Search struct {
	Name       string   `json:"name"`
	Objective  string   `json:"objective"` // "val_accuracy"
	Maximize   bool     `json:"maximize,omitempty"`
	Parameters []string `json:"parameters"`
	Trials     []Trial  `json:"trials"`
	Planned    int      `json:"planned"` // total number of trials
}

// Trial is a trial of a search.
type Trial struct {
	Number int            `json:"trial"`
	State  string         `json:"state"`           // "training", "complete", "stopped", "failed"
	Values map[string]any `json:"values"`          // by parameter
	Score  *train.Number  `json:"score,omitempty"` // as in tune.Result; while it trains, the best value of the objective so far
	Curve  []train.Number `json:"curve,omitempty"` // the objective after each epoch

	Age float64 `json:"age_seconds,omitempty"` // as [History.Age] returns it
}
