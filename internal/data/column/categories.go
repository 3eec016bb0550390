package column

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// Fold returns the canonical form of a category. It ignores case, whitespace, Unicode normalization, a trailing period and the
// trailing zeros of an integer (1 and 1.0).
func Fold(name string) string {
	folded := unicode15.Lower(strings.Join(strings.FieldsFunc(unicode15.NFKC(name), isSpace), " "))
	if whole, ok := strings.CutSuffix(folded, "."); ok && whole != "" { // some test sets end their labels with a period: <=50K.
		return whole
	}
	if i := strings.LastIndexAny(folded, ".,"); i > 0 && allDigits(folded[:i]) && strings.Trim(folded[i+1:], "0") == "" && folded[i:] != ",000" {
		return folded[:i]
	}
	return folded
}

// FoldSigned is [Fold] for a name that may be a number with a sign: -1.0 becomes -1, and +1 becomes 1.
func FoldSigned(name string) string {
	name = strings.TrimSpace(name)
	switch {
	case !HasSign(name):
		return Fold(name)
	case name[0] == '+':
		return Fold(name[1:])
	}
	return "-" + Fold(name[1:])
}

// HasSign reports whether a name begins with a sign and a digit.
func HasSign(name string) bool {
	return len(name) > 1 && (name[0] == '+' || name[0] == '-') && allDigits(name[1:2])
}

// foldTruth returns a function that canonicalizes Boolean spellings such as True and 1, or nil unless all categories are
// Booleans.
func foldTruth(names map[string]*Tally) func(string) string {
	if len(names) < 3 || !allBooleans(names) {
		return nil
	}
	return func(name string) string {
		yes, _ := ParseTruth([]byte(name))
		return strconv.FormatBool(yes)
	}
}

// Merged lists the spellings of one category, most frequent first.
type Merged []string

// MergeNames groups the categories that are equal under [Fold] and, if truths is set, equivalent Boolean spellings. same maps
// each variant to the most frequent spelling. Single letters keep their case, since A and a are often distinct classes.
func MergeNames(names map[string]*Tally, truths bool) (same map[string]string, merged []Merged) {
	return MergeNamesBy(Fold, names, truths)
}

// MergeNamesBy is [MergeNames] with another function in place of [Fold].
func MergeNamesBy(fold func(string) string, names map[string]*Tally, truths bool) (map[string]string, []Merged) {
	groups := map[string]Merged{}
	var truth func(string) string
	if truths {
		truth = foldTruth(names)
	}
	for _, name := range slices.Sorted(maps.Keys(names)) {
		folded := fold(name)
		if truth != nil {
			folded = truth(name)
		} else if utf8.RuneCountInString(folded) == 1 && !allDigits(folded) {
			folded = unicode15.NFKC(name)
		}
		groups[folded] = append(groups[folded], name)
	}
	same := map[string]string{}
	var merged []Merged
	for _, folded := range slices.Sorted(maps.Keys(groups)) {
		g := groups[folded]
		if len(g) == 1 {
			continue
		}
		slices.SortStableFunc(g, func(a, b string) int { return names[b].N - names[a].N })
		g = slices.DeleteFunc(g, func(name string) bool { return name != g[0] && isDistinct(name, g[0], names) })
		if len(g) == 1 {
			continue
		}
		for _, name := range g[1:] {
			same[name] = g[0]
		}
		merged = append(merged, g)
	}
	return same, merged
}

// isDistinct reports whether a spelling is a separate class although it folds to the same form as the usual one: both are
// frequent, and one has an upper-case letter inside a word, as with hEd and hed.
func isDistinct(name, usual string, names map[string]*Tally) bool {
	const frequent, share = 5, 4
	n := names[name].N
	return n >= frequent && share*n >= names[usual].N && (hasInnerCapital(name) || hasInnerCapital(usual))
}

func hasInnerCapital(name string) bool {
	before := ' '
	for _, r := range name {
		if unicode.IsUpper(r) && unicode.IsLower(before) {
			return true
		}
		before = r
	}
	return false
}

// Sort sorts categories: numerically if all are numbers, otherwise lexically.
func Sort(names []string) {
	values := make(map[string]float64, len(names))
	for _, name := range names {
		n, ok := Parse([]byte(name))
		if !ok {
			slices.Sort(names)
			return
		}
		values[name] = n.Value(false)
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(values[a], values[b]), strings.Compare(a, b))
	})
}
