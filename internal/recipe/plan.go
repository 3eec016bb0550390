package recipe

import (
	"math"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/advice"
)

// A planner is a task, as far as it concerns the first job for some data.
type planner interface {
	// adapt reports whether a published model can learn the task from data of a detected format. If so, it sets the lengths or sizes in the
	// spec to those of the model.
	adapt(dataset.Spec, *Base) bool
	// suits reports whether data that has been read has this task. The earlier planners don't suit it. Base is nil without a published model.
	suits(Data, *Base) bool
	plan(Data, *Base) (Plan, error)
}

// Adapt fits the spec of detected data to a published model, and the model's form to the data. It reports whether there is a task that the
// model can learn from the data.
func Adapt(spec dataset.Spec, b *Base) bool {
	return slices.ContainsFunc(b.candidates(), func(p planner) bool { return p.adapt(spec, b) })
}

// PlanFor returns the plan for some data. b is nil for a model that is trained from scratch. It can fail only with a model.
func PlanFor(d Data, b *Base) (Plan, error) {
	p, err := firstPlan(b.candidates(), d, b)
	if err == nil {
		p.tradeForAdapters(d, b)
	}
	return p, err
}

func firstPlan(tasks []planner, d Data, b *Base) (Plan, error) {
	for _, p := range tasks {
		if p.suits(d, b) {
			return p.plan(d, b)
		}
	}
	return Plan{}, unsuited(b.Task)
}

// Data describes a dataset that has been read, without its test set.
type Data struct {
	Spec    dataset.Spec // reads the data
	Info    dataset.Info
	Samples int   // number of samples to train on and to cut a validation set from; 0 if the data is a placeholder
	Counts  []int // number of these samples in each class; nil if unknown
	Held    int   // number of samples in the dataset's own validation set, which follow the Samples

	// Cut, if set, moves the start of a validation set as [dataset.SplitPoint] does.
	Cut func(at int) int
	// Trained lists the samples that the initial weights were trained on, in ascending order. Validation omits them.
	Trained []int
	// Compared says that the job is a trial of a search, and so needs a validation set however small the dataset is.
	Compared bool
}

// Total returns the number of training and validation samples.
func (d Data) Total() int { return d.Samples + d.Held }

// Sizes are the numbers of samples that a run trains on and validates on.
type Sizes struct {
	Train, Validation int
	LeftOut           int // held out, but not validated on, because the initial weights were trained on them
}

// Split returns the sizes of a run whose job has the given validation.split. The dataset's own validation set takes
// precedence.
func (d Data) Split(fraction float64) Sizes {
	train := d.Samples
	if d.Held == 0 && fraction > 0 {
		train -= int(float64(float64(d.Samples) * fraction))
		if d.Cut != nil {
			train = d.Cut(train)
		}
	}
	inTraining, _ := slices.BinarySearch(d.Trained, train)
	leftOut := len(d.Trained) - inTraining
	return Sizes{Train: train, Validation: d.Total() - train - leftOut, LeftOut: leftOut}
}

// Input is what a published model reads.
type Input string

// The inputs, named as in dataset.Hints.
const (
	Image    Input = "image"
	Text     Input = "text"
	Language Input = "language"
)

// Base describes a published model.
type Base struct {
	Task      string // one of Tasks, which the user asks for; "" leaves it to the data
	Optimizer string // AdamW or WhitenedMuon, which the user asks for; "" leaves it to the task

	// NeedsAdamW, if set, is the reason why the user's other flags make AdamW the default optimizer.
	NeedsAdamW string
	// ForMachines says that the user asks for a job for several machines.
	ForMachines bool
	// SlowLink says that the network of these machines is slower than 1 Gbit/s.
	SlowLink bool

	Input         Input
	Length        int   // maximum number of tokens
	MaxLength     int   // the number of tokens per sample that the user asks for; 0 leaves it to the task
	Epochs        int   // likewise the number of epochs, on which other defaults depend
	Batch         int   // likewise the batch size
	ChatLengths   []int // of the data, as in dataset.Guess
	Preprocessing *dataset.Preprocessing
	Pooling       bool // it was published with the pooling of sentence-transformers
	Embeds        bool // the job's head reads these sentence embeddings
	Tags          bool // the job's head classifies each token
	Width         int  // hidden size of a text model

	// Projections names the linear layers of its blocks that a transformer_decoder lacks.
	Projections []string

	OutputLayer string   // the name of a classifier's last layer
	Outputs     int      // of the published classifier; 0 if there is none
	Labels      []string // its names for them, if it has any
	Classifier

	// Untrained returns those of some tokens on which the model was not trained.
	Untrained func(tokens []int32) ([]int, error)
}

// Classifier is the head that a model was published with.
type Classifier interface {
	KnowsNames(classes []string) bool // each is one of its labels
	KnowsIDs(labels []string) bool    // they are the numbers of its outputs
	DescribeHead() string
}

// Plan holds the decisions of a first job.
type Plan struct {
	Kind    Kind
	Loss    string
	Metrics []string
	Rare    string   // the positive class, if one of two is rare
	Notes   []string // what becomes of the published model

	// For a model that is trained from scratch.
	Summary    string // of the task and its data
	Units      int    // of the output layer
	Activation string // "" for none
	UnitPer    string // what a unit stands for, if that needs a comment

	Method Method // for a published model
}

// Method is a way to fine-tune a model.
type Method struct {
	Name          string
	Pretrained    string // the fields of that section other than from, as indented lines
	Fields        string // select what is trained
	Optimizer     string // "" is AdamW
	Rate          string // learning rate
	Batch, Micro  int
	Epochs        int
	StepsPerEpoch int     // 0 means one pass
	Validation    float64 // the fraction that is held out
	StopsEarly    bool    // if there is a validation set
	Frozen        bool    // most of the published weights are not trained
	Int8          bool    // bench/pretrained/precision.py shows a gain without a loss
	Quantized     bool    // nodes exchange the gradient of each microbatch in 4 bits

	// ForLabels, if set, has the smaller steps for chats whose answers repeat: see [Method.UseStepsForLabels].
	ForLabels *StepSize

	// RateInRounds, if set, replaces Rate in a job with local steps, in which high rates are unstable.
	RateInRounds string

	Command func(model string) advice.Command // that uses the result, as in Usage
}

// holdOut sets Validation to a fraction if the job needs a validation set, or the dataset has enough samples for one.
// It holds out nothing if the initial weights were trained on all that it would hold out.
func (m *Method) holdOut(d Data, fraction float64, enough bool) {
	wanted := enough || d.Compared || d.Held > 0
	if isPlaceholder := d.Samples == 0; isPlaceholder || wanted && d.Split(fraction).Validation > 0 {
		m.Validation = fraction
	}
}

// samples returns the number of samples that remain for training.
func (m *Method) samples(d Data) float64 { return float64(d.Split(m.Validation).Train) }

// run returns the number of samples in all epochs.
func (m *Method) run(d Data) float64 { return m.samples(d) * float64(m.Epochs) }

// steps returns the number of steps in a pass over them.
func (m *Method) steps(d Data) float64 { return math.Ceil(m.samples(d) / float64(m.Batch)) }
