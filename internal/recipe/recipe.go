// Package recipe defines the tasks that a model can learn, such as classification, regression and chat. One file for each task decides
// how its data is recognized, which loss and hyperparameters its first job gets, what its trivial baseline is, how an output becomes an
// answer, how a record is scored, and which head an export declares.
//
//	data, published model ─► Adapt, PlanFor ─► Plan ─► package draft writes the job
//	job, labels, network ─► Outputs ─► Output.Kind ─► Check, Baseline, Decode, Score, Head, Usage
//
// The task of a model is never stored. It is derived from the labels that the loss takes and from the data, so it is known for every
// checkpoint and for custom losses. Other packages ask this one, and don't compare the names of losses.
package recipe

import (
	"context"

	"github.com/dlnode/dlnode/internal/format/advice"
)

// The tasks that other packages refer to.
var (
	Chat       Kind = chat{}
	Corpus     Kind = corpus{}
	Entities   Kind = entities{}
	Steps      Kind = steps{}
	Labels     Kind = labels{}
	Classes    Kind = classes{}
	Regression Kind = regression{}
	Retrieval  Kind = retrieval{}
	Similarity Kind = similarity{}
)

// The tasks, from the most specific to the most general: the first that matches is used, and the last one matches everything. A task is in
// kinds if its output has a meaning of its own, and in planners if dlnode init recognizes its data.
var (
	kinds    = []Kind{Retrieval, Similarity, Chat, Corpus, Entities, Steps, Labels, Classes, Regression}
	planners = []planner{retrieval{}, similarity{}, chat{}, corpus{}, entities{}, reranker{}, labels{}, classes{}, regression{}}
)

// A Kind is a task, as far as it concerns a model that exists.
type Kind interface {
	// is reports whether an output has this task. The earlier kinds don't match it.
	is(Output) bool
	// String names such a model in a message, as in "a regression model".
	String() string
	// Objective returns the usual loss, and the metrics of a model that comes without a job.
	Objective() (loss string, metrics []string)
	// Check returns an error if the labels would train another model than the user expects.
	Check(Output) error
	// Baseline returns the trivial predictor that the output should beat, or nil if there is no meaningful one.
	Baseline(Output) *Baseline
	// Decode interprets the output's values for one sample. top limits the number of classes.
	Decode(o Output, values []float32, top int) Answer
	// Score runs a model on some records, and scores its answer to each.
	Score(context.Context, Output, Model) (*Results, error)
	// ShowsScores reports whether the scores tell more than the metrics of the job do, so that an evaluation shows them
	// by default.
	ShowsScores() bool
	// Head describes the output layer for other frameworks.
	Head(Output) Head
	// Usage returns the command that uses such a model.
	Usage() Usage
}

// An Answer is the meaning of an output for one sample. At most one field is not nil. If none is, the values are the answer.
type Answer struct {
	Classes []Choice // the predicted class, and then the others by decreasing probability
	Labels  []Choice // those above the threshold, in the order of their IDs; may be empty
	Steps   []Choice // the most probable class of each time step
}

// A Choice is a class with its probability. With a custom loss, that is whatever the model computes for the class.
type Choice struct {
	Class       int
	Probability float32
}

// Head describes an output layer.
type Head struct {
	Activation  string   // of such a layer on a published model
	ProblemType string   // in the config.json of transformers; "" for a head that has none
	Content     string   // what the values are, as in "the probability of each class"
	Names       []string // of the classes or labels, if known
	UnitLength  bool     // the output of the layers is divided by its L2 norm
}

// Usage is a command of dlnode that uses a model.
type Usage struct {
	Purpose string // as in "generate text"
	Command func(model string) advice.Command
}

// predictUsage is the Usage of the tasks that have one answer for each sample.
var predictUsage = Usage{"run inference", predict("FILE...")}

// predict returns the Command of a Usage that predicts for some inputs.
func predict(inputs string) func(model string) advice.Command {
	return func(model string) advice.Command { return advice.Dlnode("predict", model, inputs) }
}
