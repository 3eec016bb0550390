package tokenizer

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
)

func TestCharactersHaveIdsInTheOrderOfCodePoints(t *testing.T) {
	tok := restored(t, Characters("hello wörld\n"))
	if got, want := tok.Encode(nil, "hö\n?", false), []int32{4, 9, 0}; !slices.Equal(got, want) {
		t.Errorf("ids %v, want %v", got, want)
	}
	const text = "hello\nwörld"
	if got := tok.Decode(tok.Encode(nil, text, false)); got != text || tok.Size() != 10 {
		t.Errorf("%q of %d tokens, want %q of 10", got, tok.Size(), text)
	}
}

func TestBytesAreTheirOwnIds(t *testing.T) {
	tok := restored(t, Bytes())
	if got, want := tok.Encode(nil, "aé \x00", false), []int32{97, 0xc3, 0xa9, 32, 0}; !slices.Equal(got, want) {
		t.Errorf("ids %v, want %v", got, want)
	}
	if got := tok.Decode([]int32{0xc3, 0xa9, 300, 10}); got != "é\n" || tok.Size() != 256 {
		t.Errorf("%q of %d tokens, want é of 256", got, tok.Size())
	}
}

// restored returns a tokenizer that was written and read.
func restored(t *testing.T, tok *Tokenizer) *Tokenizer {
	t.Helper()
	file, err := json.Marshal(tok)
	if err != nil {
		t.Fatal(err)
	}
	back := new(Tokenizer)
	if err := json.Unmarshal(file, back); err != nil {
		t.Fatal(err)
	}
	again, err := json.Marshal(back)
	if err != nil || !slices.Equal(file, again) {
		t.Fatalf("written again: %v\n%.500s\nfirst:\n%.500s", err, again, file)
	}
	return back
}

func TestLaterPostProcessorsWrapEarlierOnes(t *testing.T) {
	var s processorSequence
	if err := errors.Join(json.Unmarshal([]byte(`{"processors": [
		{"type": "BertProcessing", "cls": ["a", 1], "sep": ["b", 2]},
		{"type": "BertProcessing", "cls": ["c", 3], "sep": ["d", 4]}]}`), &s), s.check()); err != nil {
		t.Fatal(err)
	}
	if before, after := s.around(); !slices.Equal(before, []int32{3, 1}) || !slices.Equal(after, []int32{2, 4}) {
		t.Errorf("ids %v and %v around the text, want [3 1] and [2 4]", before, after)
	}
}
