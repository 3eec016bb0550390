package recipe

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/tagged"
)

// The values are those of seqeval's classification_report.
func TestEntityScoresEqualThoseOfSeqeval(t *testing.T) {
	var found entityList
	for record, tags := range [][2]string{
		{"B-A I-A O B-B", "I-A I-A O B-A"},
		{"B-A B-A I-B O", "B-A I-A I-B B-B"},
		{"S-A B-B E-B I-B", "E-A B-B E-B O"},
	} {
		found.add(record, Tagging{Expected: tagged.Decode(strings.Fields(tags[0])), Given: tagged.Decode(strings.Fields(tags[1]))})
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
