package tagged

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// A measure is a convention by which a tool counts the offsets of a span: its unit, and its line ends.
type measure struct {
	unit  string
	units func(rune) int // the length of a character
	// lineEnds is "CRLF" if each line break counts as two characters, since the reader of a CSV file drops CR. It is "LF" if each counts
	// as one, as in a browser, and "" if they count as they are.
	lineEnds string
}

// measures lists all measures, the most common first.
var measures = func() (all []measure) {
	for _, lineEnds := range []string{"", "CRLF", "LF"} {
		all = append(all, measure{"code points", func(rune) int { return 1 }, lineEnds}, measure{"UTF-16 units", utf16.RuneLen, lineEnds},
			measure{"bytes of UTF-8", utf8.RuneLen, lineEnds})
	}
	return all
}()

func (m measure) String() string {
	if m.lineEnds == "" {
		return m.unit
	}
	return fmt.Sprintf("%s, with %s line ends", m.unit, m.lineEnds)
}

// offsets returns the byte index of the character at each offset in a text, followed by the text's length.
func (m measure) offsets(text string) (all []int) {
	for i, r := range text {
		n, afterReturn := m.units(r), i > 0 && text[i-1] == '\r'
		switch {
		case r != '\n':
		case m.lineEnds == "CRLF" && !afterReturn:
			n = 2
		case m.lineEnds == "LF" && afterReturn:
			n = 0
		}
		for range n {
			all = append(all, i)
		}
	}
	return append(all, len(text))
}

// locate converts an annotation to a span of bytes, given the offsets of its text.
func (a annotation) locate(text string, offsets []int) (Span, error) {
	if a.Start < 0 || a.Start >= a.End || a.End >= len(offsets) {
		return Span{}, fmt.Errorf("the span from %d to %d is not a part of the text, which has %d characters", a.Start, a.End, len(offsets)-1)
	}
	bare := func(s string) []string { return strings.Fields(strings.ReplaceAll(s, `\n`, " ")) } // Label Studio escapes line breaks in a quote
	s := Span{offsets[a.Start], offsets[a.End], a.Type}
	if found := text[s.Start:s.End]; a.quote != "" && !slices.Equal(bare(found), bare(a.quote)) {
		return Span{}, fmt.Errorf("the span from %d to %d should be %q, but the text has %q there", a.Start, a.End, diag.Short(a.quote), diag.Short(found))
	}
	return s, nil
}

// locate returns the sorted and distinct spans of bytes of a text.
func (m measure) locate(t annotatedText) (spans []Span, err error) {
	offsets := m.offsets(t.text)
	for _, a := range t.spans {
		s, err := a.locate(t.text, offsets)
		if err != nil {
			return nil, err
		}
		spans = append(spans, s)
	}
	slices.SortStableFunc(spans, func(a, b Span) int { return a.Start - b.Start })
	return slices.Compact(spans), nil
}

// misfits counts the spans of a text that are invalid, or that cut a character or a word without quoting it.
func (m measure) misfits(t annotatedText) (n int) {
	if t.spans == nil {
		return 0
	}
	offsets := m.offsets(t.text)
	cuts := func(offset int) bool {
		before, _ := utf8.DecodeLastRuneInString(t.text[:offsets[offset]])
		after, _ := utf8.DecodeRuneInString(t.text[offsets[offset]:])
		return offset > 0 && offsets[offset-1] == offsets[offset] || joinsWord(before) && joinsWord(after)
	}
	for _, a := range t.spans {
		if _, err := a.locate(t.text, offsets); err != nil || a.quote == "" && (cuts(a.Start) || cuts(a.End)) {
			n++
		}
	}
	return n
}

// measureOf returns the measure under which the spans of a file fit the words. A less common measure must halve the
// misfits, since some spans fit by chance.
func measureOf(texts []annotatedText) (best measure) {
	least := 0
	for i, m := range measures {
		n := 0
		for _, t := range texts {
			n += m.misfits(t)
		}
		if i == 0 || 2*n <= least {
			best, least = m, n
		}
		if least == 0 {
			break
		}
	}
	return best
}

// entities locates the spans of a text by the measure of its file. If they don't fit, it takes the first other measure
// under which all spans fit. That measure must have the same unit, since only line ends vary among the texts of a file,
// unless the spans quote their text.
func (t annotatedText) entities(usual measure) ([]Span, error) {
	if usual.misfits(t) > 0 {
		for _, m := range measures {
			if (m.unit == usual.unit || t.spans[0].quote != "") && m.misfits(t) == 0 {
				return m.locate(t)
			}
		}
	}
	return usual.locate(t)
}

// literalEntities is like entities, under the rule numerics.LiteralAnnotations.
func (t annotatedText) literalEntities() ([]Span, error) {
	spans, err := measures[0].locate(t)
	if err != nil && t.spans[0].quote != "" {
		if spans, again := measures[1].locate(t); again == nil {
			return spans, nil
		}
	}
	return spans, err
}
