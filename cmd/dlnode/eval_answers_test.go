package main

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/format/scorecard"
)

func TestAnswersAreNoFormulas(t *testing.T) {
	var file strings.Builder
	write := answersAsCSV(&file, &scorecard.Card{Scores: []scorecard.Score{{Name: "rouge_l"}}})
	own := scoredAnswer{Given: "=A1", Scores: map[string]real{"rouge_l": 0.5}}
	check(t, write(scoredRecord{Source: "a:1", Prompt: "@b", Expected: "c\nd", scoredAnswer: own, Against: &scoredAnswer{Given: "-e"}}))
	if want := "source,prompt,expected,given,rouge_l,against_given,against_rouge_l\na:1,'@b,\"c\nd\",'=A1,0.5,'-e,\n"; file.String() != want {
		t.Errorf("got %q, want %q", &file, want)
	}
}
