package guess

import "github.com/dlnode/dlnode/internal/data/column"

// namesWeights reports whether a column is named for sample weights. A mere "weight" is as likely to be a mass.
func (l *evidence) namesWeights(i int) bool {
	name := plainName(l.Header[i])
	return name == "sampleweight" || name == "sampleweights"
}

// guessWeights makes the column that is named for them the sample weights. It is never a feature, since weights often
// depend on the target. The reader rejects each row that has no valid weight.
func (l *evidence) guessWeights() {
	for _, i := range l.unused(l.namesWeights) {
		name, s := l.Header[i], &l.surveys[i]
		areWeights := s.Kind() == column.Truth || s.Numbers() > 0 && s.Stats(false).High > 0
		l.used[i] = true
		switch {
		case !areWeights:
			l.Ignore = append(l.Ignore, name)
			l.note("Column %s is not used: no row has a positive sample weight", name)
		case l.SampleWeight != "":
			l.Ignore = append(l.Ignore, name)
			l.note("Column %s is not used: column %s has the sample weights", name, l.SampleWeight)
		default:
			l.SampleWeight = name
			l.note("Column %s is assumed to hold sample weights, which the loss and the scores use", name)
		}
	}
}
