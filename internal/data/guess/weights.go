package guess

import "github.com/dlnode/dlnode/dataset/column"

// namesWeights reports whether a column is named for sample weights. A mere "weight" is as likely to be a mass.
func (l *evidence) namesWeights(i int) bool {
	name := plainName(l.Header[i])
	return name == "sampleweight" || name == "sampleweights"
}

// guessWeights makes the column that is named for them the sample weights. It is never a feature, since weights often
// depend on the target.
func (l *evidence) guessWeights() {
	for _, i := range l.unused(l.namesWeights) {
		name, s := l.Header[i], &l.surveys[i]
		stats := s.Stats(false)
		areWeights := s.Kind() == column.Number && s.Numbers() == s.Rows && stats.Low >= 0 && stats.High > 0
		l.used[i] = true
		switch {
		case !areWeights:
			l.Ignore = append(l.Ignore, name)
			l.note("Column %s is not used: sample weights must be numbers of at least 0, in every row", name)
		case l.SampleWeight != "":
			l.Ignore = append(l.Ignore, name)
			l.note("Column %s is not used: column %s has the sample weights", name, l.SampleWeight)
		default:
			l.SampleWeight = name
			l.note("Column %s is assumed to hold sample weights, which the loss and the scores use", name)
		}
	}
}
