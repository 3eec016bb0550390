package evaluate

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/format/cell"
)

func TestAnswersAreNoFormulas(t *testing.T) {
	var file strings.Builder
	write := answersAsCSV(&file, []string{"rouge_l"}, false)
	own := ScoredAnswer{Given: "=A1", Scores: map[string]cell.Real{"rouge_l": 0.5}}
	must(t, write(ScoredRecord{Source: "a:1", Prompt: "@b", Expected: "c\nd", ScoredAnswer: own, Against: &ScoredAnswer{Given: "-e"}}))
	if want := "\uFEFFsource,prompt,expected,given,rouge_l,against_given,against_rouge_l\na:1,'@b,\"c\nd\",'=A1,0.5,'-e,\n"; file.String() != want {
		t.Errorf("got %q, want %q", &file, want)
	}
}

func TestAnswersOfLanguageModelsStayText(t *testing.T) {
	for language, want := range map[bool]string{true: "given,cut,truncated\na,'007,'1-2,'-3,true,false\n", false: "given\na,007,1-2,-3\n"} {
		var file strings.Builder
		write := answersAsCSV(&file, nil, language)
		must(t, write(ScoredRecord{Source: "a", Prompt: "007", Expected: "1-2", ScoredAnswer: ScoredAnswer{Given: "-3", Cut: true}}))
		if !strings.HasSuffix(file.String(), want) {
			t.Errorf("got %q, want it to end in %q", &file, want)
		}
	}
}
