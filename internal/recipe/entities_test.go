package recipe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/format/scorecard"
)

// The values are those of seqeval's classification_report.
func TestEntityScoresEqualThoseOfSeqeval(t *testing.T) {
	var found entityList
	for record, tags := range [][2]string{
		{"B-A I-A O B-B", "I-A I-A O B-A"},
		{"B-A B-A I-B O", "B-A I-A I-B B-B"},
		{"S-A B-B E-B I-B", "E-A B-B E-B O"},
	} {
		found.add(record, Tagging{Words: make([]string, 4), Expected: tagged.Decode(strings.Fields(tags[0])), Given: tagged.Decode(strings.Fields(tags[1]))})
	}
	got := ""
	for _, s := range found.statistics() {
		got += fmt.Sprintf("%s %.3f ", strings.TrimPrefix(s.Name, "entity_"), s.Of([]int{1, 1, 1}))
	}
	const want = "f1 0.533 precision 0.571 recall 0.500 f1_A 0.500 precision_A 0.500 recall_A 0.500 f1_B 0.571 precision_B 0.667 recall_B 0.500 "
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTaggersFaceTheSameEntities(t *testing.T) {
	results := func(types string, records ...[2]string) *Results {
		r := &Results{Measures: []Measure{{"entity_errors", "errors", Error}}, tagger: &tagger{types: strings.Fields(types)}}
		for i, tags := range records {
			one := Tagging{Words: make([]string, 2), expected: strings.Fields(tags[0]), given: strings.Fields(tags[1])}
			one.decode()
			r.tagger.found.add(i, one)
			r.Records = append(r.Records, RecordResult{})
		}
		r.judgeEntities()
		return r
	}
	// Only the first model knows B. Only the second knows C, which no record has, and it can't tell two adjacent entities apart.
	own := results("A B", [2]string{"B-A B-B", "B-A B-B"}, [2]string{"B-A O", "B-A O"}, [2]string{"B-A B-A", "O O"})
	base := results("a C", [2]string{"I-a O", "I-a O"}, [2]string{"I-a O", "I-a I-C"}, [2]string{"I-a I-a", "I-a I-a"})
	own.Reconcile(base)
	card := own.Card(base)
	if want := (scorecard.Excluded{BaseUntagged: 1, BaseUnjudged: 1, Unequal: 1}); card.Excluded != want {
		t.Errorf("got %+v, want %+v", card.Excluded, want)
	}
	if f1 := card.Scores[0]; f1.Tuned.Value != 1 || f1.Base.Value != 0.8 || f1.Records != 2 || card.Scores[6].Name != "entity_f1_B" {
		t.Errorf("got %+v against %+v, and then %s", f1, f1.Base, card.Scores[6].Name)
	}
}
