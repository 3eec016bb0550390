package pairs

import (
	"slices"

	"github.com/dlnode/dlnode/internal/data/record"
)

// MaxTexts is the number of IDs that a float32 can hold.
const MaxTexts = 1 << 24

// Absent is the ID in a label that stands for no text.
const Absent = -1

// Texts numbers distinct texts in the order in which they are met. It keeps only their digests.
type Texts map[record.Key]float32

// IDs returns the IDs of some texts. Unless exact is set, texts that differ only in case or whitespace are the same.
func (t Texts) IDs(texts []string, exact bool) (ids []float32) {
	for _, s := range texts {
		key := record.OfBytes([]byte(s))
		if !exact {
			key, _ = record.SameTexts.NormalizedKey(record.AppendText(nil, []byte(s)))
		}
		if _, known := t[key]; !known {
			t[key] = float32(len(t))
		}
		ids = append(ids, t[key])
	}
	return ids
}

// A Sample is a record in terms of IDs.
type Sample struct {
	Texts     []float32 // the query and the documents that the model reads
	Positives []float32 // all of the record's, whether they are among Texts or not
	Answers   []float32 // see Relate
}

// Relate sets the Answers of the samples of one split: the right documents of the query, from all of its records. It omits those that
// occur only as the first document of this query, which tells that they are right. The lists thus stay short for a query with many documents.
func Relate(samples []*Sample) {
	owner := map[float32]float32{} // of a document: that query, or Absent
	for _, s := range samples {
		for i, document := range s.Texts[1:] {
			before, met := owner[document]
			owner[document] = s.Texts[0]
			if i > 0 || met && before != s.Texts[0] {
				owner[document] = Absent
			}
		}
	}
	answers := map[float32][]float32{}
	for _, s := range samples {
		query := s.Texts[0]
		for _, document := range s.Positives {
			if of, met := owner[document]; met && of != query && !slices.Contains(answers[query], document) {
				answers[query] = append(answers[query], document)
			}
		}
	}
	for _, s := range samples {
		s.Answers = answers[s.Texts[0]]
	}
}

// Label fills y as nn.RankingLabels describes it, for samples with room for k texts.
func (s *Sample) Label(y []float32, k int) {
	for i := range y {
		y[i] = Absent
	}
	copy(y, s.Texts)
	copy(y[k:], s.Answers)
}
