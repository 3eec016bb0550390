package record

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// listOf identifies records whose texts are separated by bars.
func listOf(alike MatchRule, records ...string) (l List) {
	for i, texts := range records {
		var inputs []byte
		for text := range strings.SplitSeq(texts, "|") {
			inputs = AppendText(inputs, []byte(text))
		}
		form, starts := alike.NormalizedKey(inputs)
		l.Keys, l.Kin.Forms = append(l.Keys, OfBytes(inputs)), append(l.Kin.Forms, form)
		for _, start := range starts {
			l.Kin.Starts = append(l.Kin.Starts, Start{i, start})
		}
	}
	Number(l.Keys)
	return l
}

func TestRelativesOfTrainedRecordsAreRecognized(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		alike         MatchRule
		trained, held string
		related       bool
	}{
		{SameTexts, "Öl ΟΔΟΣ", "öl\u3000οδος", true},
		{SameTexts, "a|b", "b|a", false},
		{SameTexts, "", "", false},
		{SamePair, "a|b", "B|a", true},
		{SamePair, "b|a", "a|b", true},
		{SamePair, "a|b", "a|c", false},
		{SameStart, "a|b|c", "a|b", true},
		{SameStart, "a", "a|b|c", true},
		{SameStart, "a|b", "a|c", false},
		{SameStart, "ab", "a", false},
	} {
		trained := listOf(c.alike, c.trained)
		if got := listOf(c.alike, c.held).Kin.RelatedTo(TracesOf(trained, 1), trained.Keys); got[0] != c.related {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestAListSurvivesItsEncoding(t *testing.T) {
	t.Parallel()
	l := listOf(SameStart, "a|b|c", "d", "e|f")
	l.Series = []Key{7, 8, 7}
	content, layout := Encode(l)
	got, err := Decode(content, layout)
	if err != nil || !reflect.DeepEqual(got, l) {
		t.Errorf("got %v (error %v), want %v", got, err, l)
	}
	if _, err := Decode(content[8:], layout); err == nil {
		t.Error("a truncated list was accepted")
	}
	last, err := Select(l, 1, func(int) uint64 { return PartID(2, 1) })
	if err != nil || last.Keys[0] != l.Keys[2] || !slices.Equal(last.Kin.Starts, []Start{{0, l.Kin.Starts[2].Form}}) {
		t.Errorf("the last record is %v (error %v)", last, err)
	}
}
