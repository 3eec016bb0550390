package schema

import (
	"cmp"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/data/column"
)

// A tally holds the first distinct values of a field.
type tally struct {
	Field
	notRating, assumed bool
	read               func(key string) bool // reports whether a key of the field's objects is read, and so not listed as a field
	keys               int                   // the number of keys in its objects that are listed as fields

	values []string // at most maxGrades+1
	count  int      // the number of values that were observed
}

// A rating has at most maxGrades values. Numeric values are integers or halves from minGrade to maxGrade.
const (
	maxGrades          = 6
	minGrade, maxGrade = -1, 10
)

func (t *tally) add(field []byte) {
	if len(t.values) > maxGrades {
		return
	}
	value := textOf(field)
	if column.IsMissing([]byte(value)) {
		return
	}
	t.count++
	if !slices.Contains(t.values, value) && !slices.ContainsFunc(t.values, func(seen string) bool { return same(seen, value) }) {
		t.values = append(t.values, value)
	}
}

// ratings returns the field's values, the best last, if they look like ratings: Booleans, a few grades, or a few words
// that include a rejection such as "reject".
func (t *tally) ratings() []string {
	if t.Role != Unused || t.notRating || position.MatchString(t.Name) || len(t.values) < 2 {
		return nil
	}
	few := len(t.values) <= maxGrades && t.count >= 2*len(t.values) // a few rows may just be numbered
	grades := !slices.ContainsFunc(t.values, func(value string) bool {
		grade, ok := gradeOf(value)
		return !ok || grade < minGrade || grade > maxGrade || math.Mod(grade, 0.5) != 0
	})
	rejects := slices.ContainsFunc(t.values, func(value string) bool {
		// Among three or more values, "non-..." is a category and not a rejection: fiction, non-fiction, poetry.
		return rejecting.MatchString(value) && (len(t.values) == 2 || !strings.HasPrefix(strings.ToLower(value), "non"))
	})
	if !t.assumed && !(few && (grades || rejects)) {
		return nil
	}
	return slices.SortedStableFunc(slices.Values(t.values), func(a, b string) int { return cmp.Compare(rankOf(a), rankOf(b)) })
}

var (
	rejecting = regexp.MustCompile(`(?i)^(reject(ed)?|incorrect|wrong|bad|invalid|irrelevant|negative|mismatch|fail(ed)?|contradiction|no[nt]?[ _-]\w+)$`)
	position  = regexp.MustCompile(`(?i)(^|[._ -])(page|chunk|paragraph|position|index)([_ -]?(id|no|num|number))?$`)
	undecided = regexp.MustCompile(`(?i)^(ignore|neutral|partial.*|skip(ped)?|unsure|unknown|maybe)$`)
)

// gradeOf reads a number or a Boolean.
func gradeOf(value string) (grade float64, ok bool) {
	if yes, ok := column.ParseTruth([]byte(value)); ok && yes {
		return 1, true
	} else if ok {
		return 0, true
	}
	grade, err := strconv.ParseFloat(strings.Replace(value, ",", ".", 1), 64)
	return grade, err == nil
}

// rankOf orders the values of a rating from the worst to the best.
func rankOf(value string) float64 {
	switch grade, ok := gradeOf(value); {
	case ok:
		return grade
	case rejecting.MatchString(value):
		return 0
	case undecided.MatchString(value):
		return 0.5
	}
	return 1
}
