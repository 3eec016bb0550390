package recipe

import (
	"context"
	"math"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/confidence"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// A Model is one output of a model, with the records on which it is scored. Its methods keep the order of the records.
type Model interface {
	// Len returns the number of samples.
	Len() int
	// Samples visits the input and the label of each record. They are valid during the call.
	Samples(ctx context.Context, visit func(x, label []float32)) error
	// Predict is like Samples, and also passes the values of the output.
	Predict(ctx context.Context, visit func(x, label, values []float32)) error
	// Continues reports whether sample i is a further window of the same record as sample i-1. Only tagged texts have
	// windows.
	Continues(i int) bool
	// Training is like Samples for a bounded sample of the training set, to which baselines are fitted.
	Training(ctx context.Context, visit func(x, label []float32)) error
	// Forecasts returns the trivial forecasts for the records, if they are ordered by time.
	Forecasts(ctx context.Context) ([]Forecast, error)
	// Losses returns the loss of each record: the weighted sum over all outputs of the model.
	Losses(ctx context.Context) ([]float64, error)
	// Weights returns the weight of each record, which Losses has applied. It is nil if the data has none.
	Weights(ctx context.Context) (confidence.Weights, error)
	// TrainingWeights is like Weights for the samples of Training.
	TrainingWeights(ctx context.Context) (confidence.Weights, error)
	// Generate continues prompts by greedy decoding.
	Generate(ctx context.Context, requests []Request) ([]Completion, error)
	// Embed visits the embeddings of some texts, many at a time. what names the texts in a report of progress.
	Embed(ctx context.Context, what string, texts []TextIndex, visit func(embeddings []float32)) error
}

// A Forecast is a baseline that predicts an earlier label of the time series.
type Forecast struct {
	Rule   string      // as in Baseline
	Labels [][]float32 // the earlier label for each record, or nil if there is none
}

// A TextIndex locates a text by the index of its record, and by its index in that sample.
type TextIndex struct{ Record, Text int }

// A Request is a prompt to continue.
type Request struct {
	Prompt    []int32
	MaxTokens int
}

// A Completion is the continuation of a prompt.
type Completion struct {
	Tokens []int32 // without the end token
	Ended  bool
}

// Results holds how a model did on each record.
type Results struct {
	Model    string    // names the model in the notes of a comparison, as in "base"; may be empty
	Baseline string    // as in scorecard.Card
	Measures []Measure // the most important one first
	Records  []RecordResult

	Statistics []Statistic // they precede the measures on a card
	Documents  int         // as in scorecard.Card

	weights          confidence.Weights // of the records; nil if they have none, or if the task ignores them
	weightedBaseline string             // like Baseline, for RecordResult.weightedTrivial

	probabilities []*Probabilities   // one for each output of a classifier
	targets       []string           // the names of RecordResult.amounts
	digits        int                // the significant digits with which those are shown
	tagger        *tagger            // nil for other tasks
	excluded      scorecard.Excluded // set by Reconcile
}

// A Measure is a score that is the mean of one value for each record.
type Measure struct {
	Name, Title string // as in scorecard.Score
	Scale       Scale
}

// Scale says which values a measure has, and so how its confidence interval is computed.
type Scale int

// The scales.
const (
	Binary        Scale = iota // 1 is right, and 0 is wrong
	Fraction                   // from 0 to 1, which is best
	Error                      // 0 is best, and there is no upper limit
	WeightedError              // like Error, but each value has been multiplied by its sample weight
)

func (s Scale) isError() bool { return s == Error || s == WeightedError }

// A RecordResult is the result for one record.
type RecordResult struct {
	Input           string // empty unless it is a text
	Expected, Given string
	Values          []float64 // one for each measure; NaN if that does not apply to the record
	Trivial         []float64 // the Values of the baseline; nil if there is none

	weightedTrivial []float64 // like Trivial, for the baseline that is best with the sample weights
	amounts         []amount  // one for each regression target

	Turn      int  // which of the record's answers is scored
	Cut       bool // Given has reached its limit of tokens
	Thinking  bool // Given stops within its reasoning
	Calls     bool // Given calls a tool, and Expected doesn't
	Truncated bool // the sample lacks the end of Expected, so no measure applies
}

// SampledRecords is the number of records on which a language model or a custom loss is scored by default.
const SampledRecords = 200

// ScoredRecords returns the default limit on the number of records that are scored.
func (o Output) ScoredRecords() int {
	if _, numbers := o.Kind.(regression); o.language || numbers && o.loss.Custom {
		return SampledRecords
	}
	return math.MaxInt
}

// TakesSampleWeights reports whether weights in the data are the user's. Those of sequences stand for their lengths.
func (o Output) TakesSampleWeights() bool { return !o.Label.Sequence }

// scorePredictions implements Kind.Score for the tasks that need one forward pass. result gets the vectors that a
// Baseline compares. The baseline is a constant prediction, or a forecast if that is better by the first measure.
func scorePredictions(ctx context.Context, o Output, s Model, result func(truth, predicted []float32) RecordResult, measures ...Measure) (*Results, error) {
	b := o.Kind.Baseline(o)
	forecasts, err := s.Forecasts(ctx)
	if err != nil {
		return nil, err
	}
	results := &Results{Measures: measures, Records: make([]RecordResult, 0, s.Len())}
	weights, err := s.Weights(ctx)
	if err != nil {
		return nil, err
	}
	if o.TakesSampleWeights() {
		results.weights = weights
	}
	constant, weightedConstant, err := b.constants(ctx, o, s)
	if err != nil {
		return nil, err
	}
	rules := append([]Forecast{{Rule: b.Rule}}, forecasts...)
	plain, weighted := newContest(rules, constant, nil), newContest(rules, weightedConstant, results.weights)
	err = s.Predict(ctx, func(x, label, values []float32) {
		truth := b.Truth(label)
		score := func(guess []float32) []float64 { return result(truth, guess).Values }
		plain.add(b, measures[0].Scale, score)
		if results.weights != nil {
			weighted.add(b, measures[0].Scale, score)
		}
		m := result(truth, b.Predicted(values))
		m.Input = o.text(x)
		results.Records = append(results.Records, m)
	})
	var trivial [][]float64
	results.Baseline, trivial = plain.winner()
	for i, values := range trivial {
		results.Records[i].Trivial = values
	}
	results.weightedBaseline, trivial = weighted.winner()
	for i, values := range trivial {
		results.Records[i].weightedTrivial = values
	}
	return results, err
}

// text returns the text of a sample, or "" if it has none.
func (o Output) text(x []float32) string {
	switch {
	case o.language:
		return o.data.Windows.Text(x)
	case o.data != nil && o.data.Text != nil:
		return (&dataset.Preprocessing{Preprocess: o.data}).Words(x)
	}
	return ""
}

// listed returns a result whose answers are lists.
func listed(expected, given []string, values ...float64) RecordResult {
	return RecordResult{Expected: strings.Join(expected, "; "), Given: strings.Join(given, "; "), Values: values}
}

// nameOf returns the name of a class or a label, or else its ID.
func nameOf(names []string, id float32) string {
	if int(id) < len(names) {
		return names[int(id)]
	}
	return strconv.Itoa(int(id))
}

func binaryValue(right bool) float64 {
	if right {
		return 1
	}
	return 0
}

// errorValue keeps a prediction that is NaN from counting as a record to which the measure does not apply.
func errorValue(e float64) float64 {
	if math.IsNaN(e) {
		return math.Inf(1)
	}
	return e
}
