package tokenizer

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// allMatches returns the start and the end of each match in a text.
func allMatches(m matcher, text []byte) (all [][]int) {
	find := m(text)
	for at := 0; at < len(text); {
		start, end := find(text, at)
		if start < 0 {
			break
		}
		all, at = append(all, []int{start, end}), end
	}
	return all
}

// drawExpression returns a regular expression of at most some levels.
func drawExpression(t *rapid.T, levels int) string {
	atoms := []string{"a", "a", "b", " ", "é", "\ufffd", "[ab]", "[b-é]", "", "[ab]{0,40}"}
	repetitions := []string{"*", "+", "?", "*?", "+?", "??", "{2,}", "{1,2}"}
	switch rapid.IntRange(0, min(levels, 1)*4).Draw(t, "operator") {
	case 0:
		return rapid.SampledFrom(atoms).Draw(t, "atom")
	case 1:
		return "(" + drawExpression(t, levels-1) + "|" + drawExpression(t, levels-1) + ")"
	case 2:
		return "(" + drawExpression(t, levels-1) + ")" + rapid.SampledFrom(repetitions).Draw(t, "repetition")
	}
	return drawExpression(t, levels-1) + drawExpression(t, levels-1)
}

func TestTheAutomatonFindsTheMatchesOfPackageRegexp(t *testing.T) {
	characters := rapid.SliceOfN(rapid.SampledFrom([]string{"a", "a", "b", " ", "é", "\xc3", "\xa9", "中"}), 0, 30)
	rapid.Check(t, func(t *rapid.T) {
		expression := drawExpression(t, 4) + rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "last")
		re := regexp.MustCompile(expression)
		program, _, err := compileBounded(expression)
		if err != nil || re.Match(nil) {
			t.Skip("no tokenizer may have this expression")
		}
		a := newAutomaton(program)
		for range 10 {
			text := []byte(strings.Join(characters.Draw(t, "text"), ""))
			got, want := allMatches(a.finderFor, text), re.FindAllIndex(text, -1)
			if !slices.EqualFunc(got, want, slices.Equal) {
				t.Fatalf("%q in %q: got %v, want %v", expression, text, got, want)
			}
		}
	})
}

func TestARepetitionMayPrecedeOtherPartsOfAPattern(t *testing.T) {
	const pattern = `"pattern": {"Regex": " +\n"}`
	for _, sections := range []string{
		`"normalizer": {"type": "Replace", ` + pattern + `, "content": "\t"},
		 "pre_tokenizer": {"type": "CharDelimiterSplit", "delimiter": "\t"}`,
		`"pre_tokenizer": {"type": "Split", ` + pattern + `, "behavior": "Removed", "invert": false}`,
	} {
		tok, err := Parse(withSections(sections))
		if err != nil {
			t.Fatal(err)
		}
		if got := tok.Encode(nil, "b  \nb \nb b \nb", false); !slices.Equal(got, []int32{1, 1, 0, 1}) {
			t.Errorf("%s: got %v", sections, got)
		}
	}
}

// With package regexp, each of the matches would read the rest of the text, which takes hours.
func TestNoPatternReadsATextOnceForEachMatch(t *testing.T) {
	text := []byte(strings.Repeat("a", 1<<19))
	for _, expression := range []string{"a*b|a", "a(a*b)?", "(a+b|a)c?"} {
		m, err := simple(expression)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(allMatches(m, text)); n != len(text) {
			t.Errorf("%q: got %d matches, want %d", expression, n, len(text))
		}
	}
}
