// Package scorecard defines the scores of a model beside those of another one on the same records, and the file in which dlnode train
// stores them.
package scorecard

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A Card holds the scores of a model on some records.
type Card struct {
	Model    string   `json:"model_sha256,omitempty"` // as in the result of the run; the card of another model is outdated
	Base     string   `json:"base,omitempty"`         // what the model is compared with, as in "base"
	Baseline string   `json:"baseline,omitempty"`     // the trivial predictor, as in "most frequent answer"
	Split    string   `json:"split,omitempty"`        // from which the records are taken
	Records  int      `json:"records"`
	Of       int      `json:"of"`              // the number of records from which they were chosen
	Scores   []Score  `json:"scores"`          // the most important one first
	Notes    []string `json:"notes,omitempty"` // what limits the Shown scores, such as cut answers
	Rates    []Rate   `json:"rates,omitempty"` // of each binary classifier
	Means    []Mean   `json:"means,omitempty"` // of each regression target

	// If the records have sample weights, these are Scores, Rates and Means with them.
	WeightedScores []Score `json:"weighted_scores,omitempty"`
	WeightedRates  []Rate  `json:"weighted_rates,omitempty"`
	WeightedMeans  []Mean  `json:"weighted_means,omitempty"`

	Cut       int `json:"cut_answers,omitempty"` // generated answers that reached their limit of tokens
	BaseCut   int `json:"base_cut_answers,omitempty"`
	Truncated int `json:"truncated_records,omitempty"` // those of Records that are not scored, because the expected answer is incomplete
	Documents int `json:"documents,omitempty"`         // that a search has ranked for each query

	Calls     int `json:"unexpected_calls,omitempty"` // answers that call a tool where none is expected
	BaseCalls int `json:"base_unexpected_calls,omitempty"`

	Excluded

	Examples []Example `json:"examples,omitempty"` // only at the end of a run of a chat model

	// Earlier compares the model with the run that it started from, on the held-out records of that run. Its Base names the run.
	Earlier *Card `json:"earlier,omitempty"`
}

// WeightedPrefix begins the name of a score that uses sample weights.
const WeightedPrefix = "weighted_"

// Shown returns the scores by which the model is judged: the weighted ones, if there are any.
func (c *Card) Shown() []Score {
	if len(c.WeightedScores) > 0 {
		return c.WeightedScores
	}
	return c.Scores
}

// A Rate compares the share of the records that have the positive class with its mean predicted probability.
type Rate struct {
	Output    string   `json:"output,omitempty"` // the layer, if the model has several outputs
	Class     string   `json:"class"`
	Observed  float64  `json:"observed"`
	Predicted float64  `json:"model"`
	Base      *float64 `json:"base,omitempty"` // Predicted for the model that is compared against
}

// A Mean compares the mean of a regression target with that of its predictions.
type Mean struct {
	Target    string   `json:"target"`
	Observed  float64  `json:"observed"`
	Predicted float64  `json:"model"`
	Base      *float64 `json:"base,omitempty"` // Predicted for the model that is compared against
}

// An Example shows how the models answer a chat's first prompt.
type Example struct {
	Split    string `json:"split"`
	Sample   int    `json:"sample"` // its index in the split
	Prompt   string `json:"prompt"`
	Expected string `json:"expected"`
	Tuned    Reply  `json:"model"`
	Base     *Reply `json:"base,omitempty"`
}

// A Reply is the text of a generated answer.
type Reply struct {
	Text string `json:"text"`
	Cut  bool   `json:"cut,omitempty"` // it has reached its limit of tokens
}

// An Answer is a generated answer as the machines of a run exchange it. Greedy decoding is deterministic, so all
// machines compute the same answer.
type Answer struct {
	Key    string  `json:"key"` // identifies the model, the prompt and the limit of tokens
	Tokens []int32 `json:"tokens"`
	Ended  bool    `json:"ended"`
}

// Excluded counts what a comparison leaves out or adjusts, so that both models face the same expected answers.
type Excluded struct {
	// Further records, which are left out for both models.
	BaseTrained    int `json:"base_trained_records,omitempty"`
	Unreadable     int `json:"unreadable_records,omitempty"` // only the base can read them
	BaseUnreadable int `json:"base_unreadable_records,omitempty"`

	Unequal int `json:"unequal_records,omitempty"` // records that are not scored, because the models read different entities in them

	Untagged     int `json:"untagged_entities,omitempty"` // expected entities of types that only the base has tags for; they count as missed
	BaseUntagged int `json:"base_untagged_entities,omitempty"`
	Unjudged     int `json:"unjudged_entities,omitempty"` // predicted entities of types that no record has; they are not scored
	BaseUnjudged int `json:"base_unjudged_entities,omitempty"`
}

// A Score is one row of a Card.
type Score struct {
	Name    string   `json:"name"`    // as in "exact_match"
	Title   string   `json:"title"`   // as in "exact match"
	Records int      `json:"records"` // those to which the score applies
	Tuned   Estimate `json:"model"`

	IsError bool `json:"-"` // lower values are better; known only where the score was computed

	Baseline *Baseline `json:"baseline,omitempty"` // nil if the score has no baseline

	// The other fields are empty if the model is compared with nothing.
	Base       *Estimate `json:"base,omitempty"`
	Difference *Estimate `json:"difference,omitempty"` // Tuned minus Base
	Verdict    Verdict   `json:"verdict,omitempty"`    // on Difference; empty if the models face different tasks
	Conclusion Verdict   `json:"conclusion,omitempty"` // Verdict, or else Trivial or Incomparable; empty in files of earlier releases
}

// A Baseline is the score of the trivial predictor.
type Baseline struct {
	Value   float64 `json:"value"`
	Verdict Verdict `json:"verdict"` // on the model, compared with the baseline
}

// An Estimate is a value with its 95 % confidence interval. All three numbers are finite.
type Estimate struct {
	Value float64 `json:"value"`
	Low   float64 `json:"low"`
	High  float64 `json:"high"`
}

// A Verdict interprets a difference. Its text can be shown as it is.
type Verdict string

// The verdicts.
const (
	Better Verdict = "better"
	Worse  Verdict = "worse"
	Chance Verdict = "may be chance" // the interval of the difference includes 0
	Same   Verdict = "same"          // on every record

	Trivial      Verdict = "no clear gain over the baseline" // although it is Better than the base
	Incomparable Verdict = "not comparable"
)

// Read returns the card in a run directory, or nil if there is none.
func Read(dir string) (*Card, error) {
	path := rundir.Dir(dir).Scores()
	text, err := files.ReadStored(path, files.MaxJSON)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	card := &Card{}
	if err := json.Unmarshal(text, card); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return card, nil
}

// Write stores the card in a run directory. Examples are records of the data, so they make the file private.
func (c *Card) Write(dir string) error {
	perm := files.Shared
	if len(c.Examples) > 0 || c.Earlier != nil && len(c.Earlier.Examples) > 0 {
		perm = files.Private
	}
	return files.WriteJSONAs(rundir.Dir(dir).Scores(), c, "  ", perm)
}

// WithoutExamples returns a copy of the card that has no records of the data.
func (c Card) WithoutExamples() *Card {
	c.Examples = nil
	if c.Earlier != nil {
		c.Earlier = c.Earlier.WithoutExamples()
	}
	return &c
}
