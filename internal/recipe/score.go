package recipe

import (
	"context"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// A Model is one output of a model, with the records on which it is scored. Its methods keep the order of the records.
type Model interface {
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
	// Weight returns the factor that Losses has applied to the loss of record i.
	Weight(i int) float64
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

	binary   []*binaryResults   // one for each output with two classes
	tagger   *tagger            // nil for other tasks
	excluded scorecard.Excluded // set by Reconcile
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
	Binary   Scale = iota // 1 is right, and 0 is wrong
	Fraction              // from 0 to 1, which is best
	Error                 // 0 is best, and there is no upper limit
)

// A RecordResult is the result for one record.
type RecordResult struct {
	Input           string // empty unless it is a text
	Expected, Given string
	Values          []float64 // one for each measure; NaN if that does not apply to the record
	Trivial         []float64 // the Values of the baseline; nil if there is none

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

// scorePredictions implements Kind.Score for the tasks that need one forward pass. result gets the vectors that a
// Baseline compares. The baseline is a constant prediction, or a forecast if that is better by the first measure.
func scorePredictions(ctx context.Context, o Output, s Model, result func(truth, predicted []float32) RecordResult, measures ...Measure) (*Results, error) {
	b := o.Kind.Baseline(o)
	constant, err := b.constant(ctx, o, s)
	if err != nil {
		return nil, err
	}
	forecasts, err := s.Forecasts(ctx)
	if err != nil {
		return nil, err
	}
	rules := append([]Forecast{{Rule: b.Rule}}, forecasts...)
	trivial, shortfalls := make([][][]float64, len(rules)), make([]float64, len(rules))
	results := &Results{Measures: measures}
	err = s.Predict(ctx, func(x, label, values []float32) {
		truth, i := b.Truth(label), len(results.Records)
		for k, rule := range rules {
			guess := constant
			if rule.Labels != nil && rule.Labels[i] != nil {
				guess = b.Truth(rule.Labels[i])
			}
			trivial[k] = append(trivial[k], result(truth, guess).Values)
			shortfalls[k] += measures[0].Scale.shortfall(trivial[k][i][0])
		}
		m := result(truth, b.Predicted(values))
		m.Input = o.text(x)
		results.Records = append(results.Records, m)
	})
	best := max(0, slices.Index(shortfalls, slices.Min(shortfalls))) // a sequence without labels makes them NaN
	results.Baseline = rules[best].Rule
	for i, values := range trivial[best] {
		results.Records[i].Trivial = values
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
