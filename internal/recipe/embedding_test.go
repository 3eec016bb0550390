package recipe

import (
	"context"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/dataset/text"
)

func TestSpearmanSharesRanksAmongTiesAndRepeats(t *testing.T) {
	of := spearman([]float64{1, 2, 2, 9}, []float64{3, 1, 4, 5})
	for counts, want := range map[[4]int]float64{{1, 1, 1, 1}: 3 / math.Sqrt(22.5), {2, 1, 0, 1}: 1. / 3, {1, 3, 0, 0}: -1} {
		if got := of(counts[:]); !(math.Abs(got-want) < 1e-12) {
			t.Errorf("counts %v: got %v, want %v", counts, got, want)
		}
	}
}

// onCircle is a model of pairs of IDs that embeds close IDs closely.
type onCircle struct {
	Model
	labels [][]float32
}

func (s onCircle) Samples(_ context.Context, visit func(x, label []float32)) error {
	for _, label := range s.labels {
		visit(label[:2], label)
	}
	return nil
}

func (s onCircle) Embed(_ context.Context, _ string, texts []TextIndex, visit func([]float32)) error {
	for _, at := range texts {
		sin, cos := math.Sincos(float64(s.labels[at.Record][at.Text]) / 200)
		visit([]float32{float32(sin), float32(cos)})
	}
	return nil
}

func TestRetrievalScoresEachQueryOnceAgainstAllDocuments(t *testing.T) {
	s := onCircle{labels: [][]float32{{0, 2, 4}, {0, 50, 4}}} // the right documents have the ranks 2, 4 and 50
	for document := float32(300); document > 0; document-- {
		s.labels = append(s.labels, []float32{400, document, -1})
	}
	o := Output{Units: 4, texts: 2, data: &dataset.Preprocess{Text: &text.Tokenizer{Options: text.Options{MaxLen: 1}}}}
	results, err := Retrieval.Score(t.Context(), o, s)
	if err != nil {
		t.Fatal(err)
	}
	second := 1 / math.Log2(3)
	for record, want := range map[int][]float64{0: {(second + 1/math.Log2(5)) / (1.5 + second), 0.5, 0, 2. / 3}, 2: {1, 1, 1. / 300, 1. / 30}} {
		if got := results.Records[record].Values; !slices.EqualFunc(got, want, func(a, b float64) bool { return math.Abs(a-b) < 1e-9 }) {
			t.Errorf("record %d: got %v, want %v", record, got, want)
		}
	}
	if card := results.Card(nil); card.Documents != 300 || card.Scores[0].Records != 2 {
		t.Errorf("got %d documents and %d queries, want 300 and 2", card.Documents, card.Scores[0].Records)
	}
}
