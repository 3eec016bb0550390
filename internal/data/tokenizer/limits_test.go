package tokenizer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// withSections returns a file with the tokens a and b, whose sections are replaced by others.
func withSections(sections string) []byte {
	const words = `"model": {"type": "WordLevel", "unk_token": "a", "vocab": {"a": 0, "b": 1}}`
	return fmt.Appendf(nil, `{"version": "1.0", %s, %s}`, words, sections)
}

func sequence(section, list string, parts ...string) string {
	return fmt.Sprintf(`%q: {"type": "Sequence", %q: [%s]}`, section, list, strings.Join(parts, ","))
}

func replacing(old, with string) string {
	return fmt.Sprintf(`{"type": "Replace", "pattern": {"String": %q}, "content": %q}`, old, with)
}

func TestFilesWhoseWorkIsOutOfProportionAreRejected(t *testing.T) {
	const grows = "a text could grow to more than 4096 times its size"
	times := func(n int, parts ...string) []string { return slices.Repeat(parts, n) }
	normalizer := func(parts ...string) string { return sequence("normalizer", "normalizers", parts...) }
	const rereading = `{"type": "Replace", "pattern": {"Regex": "a+b"}, "content": ""}` // needs 8 bytes a byte
	long := strings.Repeat("a", 5000)
	var digits []string
	for _, d := range strings.Split("0123456789", "") {
		digits = append(digits, replacing(d, "<"+d+">"))
	}
	added := func(contents ...string) string {
		var tokens []string
		for _, content := range contents {
			tokens = append(tokens, fmt.Sprintf(`{"id": 2, "content": %q, "normalized": true}`, content))
		}
		return `"added_tokens": [` + strings.Join(tokens, ",") + "]"
	}
	for _, c := range []struct{ sections, want string }{
		{normalizer(times(12, replacing("a", "aa"))...), ""},
		{normalizer(append(times(9, replacing("a", "aa")), rereading)...), ""},
		{normalizer(append(times(10, replacing("a", "aa")), rereading)...), grows},
		{normalizer(digits...), ""}, // no replacement applies to the result of another
		{normalizer(times(13, replacing("a", "aa"))...), grows},
		{normalizer(times(7, replacing("a", "bb"), replacing("b", "aa"))...), grows},
		{normalizer(times(4, replacing("\u0644", "\ufdfa"), `{"type": "NFKC"}`)...), grows},
		{normalizer(`{"type": "Prepend", "prepend": "` + long + `"}`), grows},
		{sequence("pre_tokenizer", "pretokenizers", times(20, `{"type": "ByteLevel"}`)...), grows},
		{sequence("decoder", "decoders", times(13, replacing("a", "aa"))...), "decoder: " + grows},
		{`"model": {"type": "BPE", "vocab": {}, "merges": [], "end_of_word_suffix": "` + long + `"}`, grows},
		{normalizer(times(2000, `{"type": "Strip"}`)...), "2001 components, the limit is 1024"},
		{added(long), ""},
		{added("aa") + "," + normalizer(replacing("a", long[:600])), ""},
		{added(strings.Repeat(long, 14)), "added_tokens: a token has 70000 bytes, the limit is 65536"},
		{added(long) + "," + normalizer(replacing("a", long[:14])), "after the normalizer: a token has 70000 bytes"},
		{added(times(104, long)...), ""},
		{added(times(105, long)...), "together exceed the limit of 524288 bytes"},
		{added(times(105, "aa")...) + "," + normalizer(replacing("a", long[:2500])), "normalizer: the tokens of more"},
		{normalizer(`{"type": "Replace", "pattern": {"Regex": "a{1000}b|a"}, "content": ""}`), "the limit is 256"},
		{`"model": {"type": "Unigram", "unk_id": 0, "vocab": [["` + long + `", 0]]}`, "model: a token has 5000 bytes"},
		{sequence("post_processor", "processors",
			times(513, `{"type": "BertProcessing", "cls": ["a", 0], "sep": ["b", 1]}`)...), "more than 1024 special"},
	} {
		_, err := Parse(withSections(c.sections))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%.150s: got %v, want %q", c.sections, err, c.want)
		}
	}
}

func TestOnlyPatternsThatRereadNeedTheAutomaton(t *testing.T) {
	for expression, want := range map[string]bool{
		" {2,}": false, "[0-9]{1,3}": false, "[a-z]+|[0-9]+": false, " ?[a-z]+[0-9]*": false, "(ab)+c?": false,
		"a*b|a": true, "a(a*b)?": true, "(a+b|a)+": true, " +\n": true,
	} {
		if _, rereads, err := compileBounded(expression); err != nil || rereads != want {
			t.Errorf("%q: got %t, %v", expression, rereads, err)
		}
	}
}

func TestALongAddedTokenIsFound(t *testing.T) {
	long := strings.Repeat("ab", 1000)
	tok, err := Parse(withSections(fmt.Sprintf(`"added_tokens": [{"id": 2, "content": %q}]`, long)))
	if err != nil {
		t.Fatal(err)
	}
	if got := tok.Encode(nil, "b"+long+long[1:], false); !slices.Equal(got, []int32{1, 2, 0}) {
		t.Errorf("got %v", got)
	}
}

// Each token once read all whitespace around it, which took minutes.
func TestTokensThatStripWhitespaceReadItOnce(t *testing.T) {
	tok, err := Parse(withSections(`"added_tokens": [{"id": 2, "content": " ", "lstrip": true, "rstrip": true}]`))
	if err != nil {
		t.Fatal(err)
	}
	const spaces = 1 << 19
	want := slices.Concat([]int32{1}, slices.Repeat([]int32{2}, spaces), []int32{1})
	if got := tok.Encode(nil, "b"+strings.Repeat(" ", spaces)+"b", false); !slices.Equal(got, want) {
		t.Errorf("got %d ids, want %d", len(got), len(want))
	}
}

func TestTheGrowthOfEveryComponentIsKnown(t *testing.T) {
	var all []any
	all = append(all, examples(normalizers)...)
	all = append(all, examples(preTokenizers)...)
	all = append(all, examples(decoders)...)
	all = append(all, examples(models)...)
	for _, stage := range all {
		if p, ok := stage.(*precompiled); ok {
			p.units = []uint32{0}
		}
		if err := checkStages("example", []any{stage}); err != nil { // it panics for an unknown type
			t.Errorf("%T: %v", stage, err)
		}
	}
}

// examples returns a component of each type, except for sequences.
func examples[T any](k kinds[T]) (all []any) {
	for _, create := range k {
		all = append(all, flatten(create())...)
	}
	return all
}
