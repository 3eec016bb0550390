package sample

import (
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train/report"
)

// Chats returns a finished run that has fine-tuned a chat model.
func Chats() observe.Run {
	r := Several()[0]
	r.Name, r.Job, r.Tokens = "chats", "chats", true
	r.Classes, r.Confused, r.Samples = nil, nil, nil
	r.Base = map[string]report.Number{"val_loss": 4.2278, "val_accuracy": 0.3061}
	r.Result.Assessment = &report.Assessment{Comparisons: []report.Comparison{
		{Metric: recipe.EndProbability, Split: observe.Validation, Samples: 20, Model: 0.9996, Baseline: 0.04, Rule: "token frequency", Beats: true},
	}}
	r.Result.Scores = &scorecard.Card{Base: "base", Split: observe.Validation, Records: 20, Of: 20, Scores: []scorecard.Score{
		{
			Name: "exact_match", Title: "exact match", Records: 20, Verdict: scorecard.Better,
			Base: &scorecard.Estimate{High: 0.168}, Tuned: scorecard.Estimate{Value: 0.9, Low: 0.683, High: 0.988},
		},
		{
			Name: "rouge_l", Title: "ROUGE-L", Records: 20, Verdict: scorecard.Better,
			Base: &scorecard.Estimate{Value: 0.08, Low: 0.004, High: 0.21}, Tuned: scorecard.Estimate{Value: 0.94, Low: 0.79, High: 1},
		},
	}}
	return r
}
