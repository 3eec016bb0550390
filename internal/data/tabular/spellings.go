package tabular

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
)

// foldsSigns reports whether -1 and -1.0, or +1 and 1, are one class or category.
func (c *Options) foldsSigns() bool { return !numerics.LiteralSigns.In(c.Numerics) }

// folding returns the function that gives all spellings of a class or category one form.
func folding(signs bool) func(string) string {
	if signs {
		return column.FoldSigned
	}
	return column.Fold
}

// foldedNames returns the index of each category by its folded form.
func (c *Column) foldedNames() map[string]int {
	folded := match.Folded
	if c.Read.Signs {
		folded = match.FoldedSigned
	}
	places := folded(c.Names)
	for _, name := range c.Usual {
		places[folding(c.Read.Signs)(name)] = slices.Index(c.Names, name)
	}
	return places
}

// spelling holds the rules that decide which values of a column are one category or class.
type spelling struct {
	signs bool // as for folding
	cases bool // frequent spellings that differ in case may stay apart
}

func (c *Options) spelling(signs bool) spelling {
	return spelling{signs, !numerics.MergedSpellings.In(c.Numerics)}
}

// mergeCategories is like [column.MergeNames], but keeps frequent spellings apart if they differ in case. A model
// soon learns that Male and male are alike, but it could never tell AA from aa once they are merged.
func (s spelling) mergeCategories(seen map[string]*column.Tally) (same map[string]string, merged []column.Merged) {
	return s.merge(seen, false, func(column.Merged, string) bool { return true })
}

// mergeClasses is like mergeCategories for a target. There, a needless split makes predictions count as wrong, so only
// genotypes stay apart, and short codes such as Co and CO, or hid and hId, if neither is much rarer than the other.
func (s spelling) mergeClasses(seen map[string]*column.Tally) (same map[string]string, merged []column.Merged) {
	const share = 4
	isCode := func(name string) bool { return match.IsCode(name) || shortCamelCase.MatchString(name) }
	return s.merge(seen, true, func(group column.Merged, name string) bool {
		return match.IsGenotype(name) || slices.ContainsFunc(group, isCode) && share*seen[name].N >= seen[group[0]].N
	})
}

var shortCamelCase = regexp.MustCompile(`^.?\p{Ll}\p{Lu}.?$`)

// merge groups the spellings of a column. Each frequent way to capitalize the letters becomes a group of its own if it
// staysApart. The other ways stay with the most frequent one.
func (s spelling) merge(seen map[string]*column.Tally, truths bool, staysApart func(column.Merged, string) bool) (
	same map[string]string, merged []column.Merged,
) {
	const frequent = 5 // rows
	if !s.cases {
		return column.MergeNamesBy(folding(s.signs), seen, truths)
	}
	uncounted, none := maps.Clone(seen), &column.Tally{} // so that each group has all of its spellings
	for name := range uncounted {
		uncounted[name] = none
	}
	same, groups := column.MergeNamesBy(folding(s.signs), uncounted, truths)
	clear(same)
	for _, group := range groups {
		slices.SortStableFunc(group, func(a, b string) int { return seen[b].N - seen[a].N })
		parts := []column.Merged{{group[0]}}
		for _, name := range group[1:] { // from the most frequent on
			letters := match.Letters(name)
			k := slices.IndexFunc(parts, func(part column.Merged) bool { return match.Letters(part[0]) == letters })
			differsInCase := k < 0 && strings.EqualFold(letters, match.Letters(group[0]))
			if differsInCase && seen[name].N >= frequent && staysApart(group, name) {
				parts = append(parts, column.Merged{name})
				continue
			}
			k = max(k, 0)
			parts[k] = append(parts[k], name)
			same[name] = parts[k][0]
		}
		merged = append(merged, slices.DeleteFunc(parts, func(part column.Merged) bool { return len(part) == 1 })...)
	}
	return same, merged
}

// keptApart returns the groups of names that differ only in case.
func (s spelling) keptApart(names []string) (all [][]string) {
	groups := map[string][]string{}
	for _, name := range names {
		groups[strings.ToLower(name)] = append(groups[strings.ToLower(name)], name)
	}
	for _, lower := range slices.Sorted(maps.Keys(groups)) {
		if s.cases && len(groups[lower]) > 1 && utf8.RuneCountInString(lower) > 1 {
			all = append(all, groups[lower])
		}
	}
	return all
}

// usual returns the value of [Column.Usual] for some categories.
func (s spelling) usual(names []string, seen map[string]*column.Tally) []string {
	if !s.cases {
		return nil
	}
	groups := map[string][]string{}
	for _, name := range names {
		if seen[name] != nil { // the category of missing values has no spelling
			folded := folding(s.signs)(name)
			groups[folded] = append(groups[folded], name)
		}
	}
	var all []string
	for _, folded := range slices.Sorted(maps.Keys(groups)) {
		if group := groups[folded]; len(group) > 1 {
			all = append(all, slices.MaxFunc(group, func(a, b string) int { return seen[a].N - seen[b].N }))
		}
	}
	return all
}
