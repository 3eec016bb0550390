package guess

import "github.com/dlnode/dlnode/internal/data/column"

// keepStrings makes categories of the strings that would be read as numbers, booleans or gaps, such as 007 and NA.
// Quantities that hardly repeat stay numeric, since nothing could be learned from them as categories.
func (l *evidence) keepStrings() {
	const rowsPerStray = 100 // rarer words among such quantities are invalid values, as they are in a file
	for _, i := range l.unused(func(i int) bool { return l.Type(i).Strings }) {
		s := &l.surveys[i]
		switch kind := s.Kind(); {
		case kind != column.Number && kind != column.Truth && kind != column.Nothing, s.Distinct() == 0:
		case s.Distinct() < manyValues || l.repeats(i, manyValues, manyRepeats):
			l.Categories = append(l.Categories, l.Header[i])
			l.Impute = l.Impute || s.Blank.N > 0
		case s.Others.N > s.Rows/rowsPerStray || s.Endless.N+s.LeadingZeros().N > 0 || len(s.Units()) > 1:
			l.Ignore, l.used[i] = append(l.Ignore, l.Header[i]), true
			l.note("Column %s has codes that hardly repeat, so it is not a feature", l.Header[i])
		}
	}
}
