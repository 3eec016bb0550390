// Package evaluate computes the metrics, scores and comparisons of trained models, for dlnode eval, the end of dlnode train, and package
// infer. It prints nothing.
//
//	Request ─► records that no model was trained on ─┬─► first pass: loss and metrics, in exact sums ─┬─► Result
//	                                                 └─► second pass: scores, answers and mistakes ───┘
//
// An error about data that does not fit a model matches inference.ErrIncompatible, and one about the request is a *run.ConfigError.
package evaluate

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/train/report"
)

// A Request says which model to evaluate on which data, and what to compute.
type Request struct {
	Model   *run.Run
	Against *run.Run // the model to compare with; may be nil
	Data    Data
	Loader  run.Loader // opens the data

	Metrics   bool    // compute the loss and the metrics of the job
	Baseline  bool    // compare the model with a trivial predictor
	Scores    Scoring // when to score each record
	Records   int     // the number of records to score at most; 0 is the default of the task
	Worst     int     // the number of wrong answers to list
	Answers   bool    // list all scored records
	Plots     bool    // collect what the plots of a classifier show
	Threshold float64 // probability above which the positive class or a label is predicted; 0 is the default

	Team Team // shares the generation of answers; may be nil

	// The functions are optional.
	Notify    func(dataset.Note) // receives each of Result.Notes as it arises
	Progress  func(Progress)     // of each pass over the records; it is called serially, but not always on the caller's goroutine
	Generated func(Generated)    // the answers of chat models are complete

	examples bool // add the example answers to the card
	final    bool // the evaluation ends a run
	reversed bool // the card has Against as its model, and Model as its base
}

// Scoring says when records are scored, which takes another pass over the data.
type Scoring int

// The values of Request.Scores.
const (
	NoScores         Scoring = iota
	UsualScores              // if they tell more than the task's metrics do, or if the request needs them
	AllScores                // for any task
	AffordableScores         // on enough records for a verdict, or on as many as take a tenth of the work of training
)

// A Result holds what was requested. Its JSON is the output of dlnode eval.
type Result struct {
	Checkpoint string         `json:"checkpoint"`
	Step       uint64         `json:"step"`
	Epoch      int            `json:"epoch"`
	Split      string         `json:"data"`
	On         string         `json:"on,omitempty"` // Data.Path
	Samples    int            `json:"samples"`
	LeftOut    int            `json:"left_out,omitempty"`         // further samples of the split, on which the model was trained
	Trained    int            `json:"trained_samples,omitempty"`  // for other data: how many of Samples the model was trained on
	Related    int            `json:"related_samples,omitempty"`  // how many other samples have the input of a training record in another form
	Values     []report.Value `json:"values"`                     // the loss, and then the metrics
	Confusion  [][]uint64     `json:"confusion_matrix,omitempty"` // [true class][predicted class]
	Worst      []Mistake      `json:"worst,omitempty"`
	PlotFiles  []string       `json:"pictures,omitempty"` // set by the caller that draws Plots
	ClassNames []string       `json:"class_names,omitempty"`
	PerClass   []ClassMetrics `json:"per_class,omitempty"` // if there is a confusion matrix

	RestoredEpoch int             `json:"restored_epoch,omitempty"` // the epoch of the weights, if it is not the last
	RestoredBase  bool            `json:"restored_base,omitempty"`  // the weights are the initial ones
	Positives     []task.Positive `json:"positive_classes,omitempty"`
	Threshold     float64         `json:"threshold,omitempty"`
	PerTarget     []TargetMetrics `json:"per_target,omitempty"` // for several numeric targets, or the labels of a multi-label model

	// Periods has the scores of a run that has learned its table in the order of time.
	// Values has those of the last ones.
	Periods []report.Period `json:"periods,omitempty"`
	Reached string          `json:"-"` // the last period that the model has learned; "" without periods

	Assessment *report.Assessment `json:"assessment"`

	Scores       map[string]float64 `json:"scores,omitempty"` // the model's values in Card
	Card         *scorecard.Card    `json:"scorecard,omitempty"`
	WorstAnswers []ScoredRecord     `json:"worst_answers,omitempty"` // instead of Worst, unless the model is a classifier

	Answers       iter.Seq[ScoredRecord] `json:"-"`
	Plots         *Plots                 `json:"-"`
	Notes         []dataset.Note         `json:"-"` // on the data and the models
	PositiveClass string                 `json:"-"` // as a text for people; "" if no metric has one
	Language      bool                   `json:"-"` // the model predicts tokens
	Weighted      bool                   `json:"-"` // the samples have weights, which of Values only the loss uses

	measures []string // the names of the scores that have a value for each of the Answers
}

// A ScoreError reports that the records could not be scored. [Run] returns it with a result that has no scores.
type ScoreError struct {
	Records int // the number of records that were to be scored; 0 if unknown
	Err     error
}

func (e *ScoreError) Error() string { return e.Err.Error() }
func (e *ScoreError) Unwrap() error { return e.Err }

// evaluation holds the state of one call of Run.
type evaluation struct {
	Request
	set       *set
	reference *reference // nil without Against
	mistakes  *mistakes  // nil unless a classifier's mistakes are requested
	meter     *meter
	result    Result
}

// Run evaluates a model. If ctx ends while the data is opened, the error is a run.DataError.
func Run(ctx context.Context, req Request) (*Result, error) {
	e := &evaluation{Request: req, meter: &meter{show: req.Progress}}
	defer e.close()
	if r, err := e.storedPeriods(); r != nil || err != nil {
		return r, err
	}
	if err := e.open(ctx); ctx.Err() != nil {
		return nil, run.DataError{Err: cmp.Or(err, ctx.Err())}
	} else if err != nil {
		return nil, err
	}
	if err := e.addMetrics(ctx); err != nil {
		return nil, err
	}
	scoreErr := e.addScores(ctx)
	if err := e.addMistakes(ctx); err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil && scoreErr == nil { // the baseline may be incomplete
		return nil, err
	}
	return &e.result, scoreErr
}

// open opens the records on which the models are evaluated, and gives the first model its weights.
func (e *evaluation) open(ctx context.Context) (err error) {
	if e.Data.Where != "" && (e.Data.Path == "" || e.Data.Spec != nil) {
		return run.Invalid("--where applies only to files that --on names (for a job or a dataset, set its field where)")
	}
	e.warn(e.Model.Unfinished())
	if err := e.sharePrompts(ctx); err != nil {
		return err
	}
	open := e.openJobData
	if e.Data.isOther() {
		open = e.openOtherData
	}
	if err := open(ctx); err != nil {
		return err
	}
	classifierErr := e.set.checkClassifier()
	if e.Plots && classifierErr != nil {
		return classifierErr
	}
	if e.Against != nil {
		if err := e.openReference(ctx); err != nil {
			return fmt.Errorf("--against %s: %w", e.Against.Name, err)
		}
	}
	if err := e.checkOverlap(ctx); err != nil {
		return err
	}
	for _, n := range e.set.notes {
		e.note(n)
	}
	if err := e.set.load(e.Model, e.Threshold, e.meter); err != nil {
		return err
	}
	if classifierErr == nil && (e.Plots || e.Worst > 0) {
		e.mistakes = newMistakes(e.set, cmp.Or(e.Worst, plottedMistakes))
	}
	r, t := &e.result, e.set.task
	r.Checkpoint, r.Step, r.Epoch = e.Model.Path, e.Model.Snapshot.Step, e.Model.Snapshot.Epoch
	r.Reached = nights.Reached(e.Model.Snapshot.Meta)
	r.Split, r.On, r.Threshold = e.set.source.Split, e.Data.Path, e.Threshold
	r.Samples, r.LeftOut, r.Trained, r.Related = e.set.data.Len(), e.set.leftOut, e.set.trained, e.set.related
	r.Weighted = dataset.Weights(e.set.data) != nil && t.Outputs()[0].TakesSampleWeights()
	r.ClassNames, r.Positives, r.PositiveClass, r.Language = t.ClassNames(), t.Positives(), t.PositiveText(), t.PredictsTokens()
	return nil
}

// checkOverlap warns of records that the model was trained on in some form. A run has done that for its own training set at its start.
func (e *evaluation) checkOverlap(ctx context.Context) error {
	if known := e.set.known; e.final && (known == nil || len(known.Inherited) == 0) {
		return nil
	}
	err := e.set.countRelated(ctx)
	if heldOut := !e.Data.isOther() && e.set.source.Split != "train"; err == nil && heldOut && e.set.related == 0 && !e.final {
		e.set.warnOfDuplicates(ctx)
	}
	return err
}

func (e *evaluation) close() {
	e.set.close()
	if e.reference != nil {
		e.reference.set.close()
	}
}

func (e *evaluation) note(n dataset.Note) {
	e.result.Notes = append(e.result.Notes, n)
	if e.Notify != nil {
		e.Notify(n)
	}
}

func (e *evaluation) notef(format string, args ...any) {
	e.note(dataset.Note{Text: fmt.Sprintf(format, args...)})
}

// warn adds a warning, unless it is empty.
func (e *evaluation) warn(text string) {
	if text != "" {
		e.note(dataset.Note{Warning: true, Text: text})
	}
}
