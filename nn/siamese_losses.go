package nn

import (
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// The losses of a siamese model get the cosines of the query of sample i with all texts of the batch. They return the sample's loss, and
// add its derivatives to slopes.

// cosineLoss is (cosine - label)², which is CosineSimilarityLoss in sentence-transformers.
func (s *siamese) cosineLoss(i int, cosines, slopes []float32) float64 {
	t := s.original[i*s.k+1]
	e := float64(cosines[t]) - float64(s.batch.Y[i])
	slopes[t] = float32(2 * e)
	return float64(e * e)
}

// rankingScale turns a cosine into a logit. It is small enough that the exponentials need no shift.
const rankingScale = 20

// rankingLoss is the cross-entropy of choosing a right document among the negatives of the batch, averaged over the sample's own right
// documents. With one of those and no repeated text, it is MultipleNegativesRankingLoss in sentence-transformers.
func (s *siamese) rankingLoss(i int, cosines, slopes []float32) float64 {
	s.judge(i)
	odds := func(t int) float64 { return fmath.Exp(rankingScale * float64(cosines[t])) }
	var wrong, loss, inverses float64
	for t, negative := range s.negative {
		if negative {
			wrong += odds(t)
		}
	}
	share := rankingScale / float64(len(s.right))
	for _, t := range s.right {
		all := wrong + odds(t)
		loss += fmath.Log(all / odds(t))
		inverses += 1 / all
		slopes[t] -= float32(share * wrong / all)
	}
	for t, negative := range s.negative {
		if negative {
			slopes[t] = float32(share * odds(t) * inverses)
		}
	}
	return loss / float64(len(s.right))
}

// judge sets negative and right for the query of sample i: see RankingLabels.
func (s *siamese) judge(i int) {
	labels := len(s.batch.Y) * s.k / s.batch.N
	query, own := i*s.k, row(s.batch.Y, i, labels)
	s.negative, s.right = resized(s.negative, s.batch.N), s.right[:0]
	for t, original := range s.original {
		id := s.batch.Y[t/s.k*labels+t%s.k]
		s.negative[t] = original == t && !s.isQuery(t) && id != padding
		answers := t%s.k == 1 && s.sameText(t-1, query) || !s.isQuery(t) && id != padding && slices.Contains(own[s.k:], id)
		if answers || id == own[0] || id == own[1] || s.sameText(t, query) {
			s.negative[original] = false
		}
		if answers && t/s.k == i {
			s.right = append(s.right, original)
		}
	}
}
