package tokenizer

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestMergesAreThoseOfHuggingFace learns from the texts of golden.json.
func TestMergesAreThoseOfHuggingFace(t *testing.T) {
	content, err := os.ReadFile(filepath.Join("testdata", "golden.json"))
	if err != nil {
		t.Fatal(err)
	}
	var golden struct {
		Texts   []string
		Learned mergeList
	}
	if err := json.Unmarshal(content, &golden); err != nil || len(golden.Learned) < 50 {
		t.Fatal(len(golden.Learned), err)
	}
	o := DefaultTraining("bpe")
	o.VocabSize = 400
	tok := trained(t, o, golden.Texts...)
	if got := tok.file.Model.(*bytePair).Merges; !slices.Equal(got, golden.Learned) {
		t.Errorf("merges %q\nwant %q", got, golden.Learned)
	}
	for _, text := range golden.Texts {
		if got := tok.Decode(tok.Encode(nil, text, true)); got != text {
			t.Errorf("%q becomes %q", text, got)
		}
	}
}

func trained(t *testing.T, o Training, texts ...string) *Tokenizer {
	t.Helper()
	trainer, err := NewTrainer(o)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range texts {
		trainer.Add(text)
	}
	tok, err := trainer.Tokenizer()
	if err != nil {
		t.Fatal(err)
	}
	return restored(t, tok)
}

func TestWordPiecesAreTheSameInEveryOrderOfTheTexts(t *testing.T) {
	texts := []string{"the cat sat on the mat", "the bats and the rats sat", "ÉTÉ été"}
	o := DefaultTraining("wordpiece")
	a := trained(t, o, texts...)
	slices.Reverse(texts)
	b := trained(t, o, texts...)
	if !slices.Equal(a.tokens, b.tokens) {
		t.Errorf("tokens %q\nand    %q", a.tokens, b.tokens)
	}
	if _, ok := a.ID("ete"); !ok {
		t.Errorf("no token ete in %q", a.tokens)
	}
}

// TestRowsKeepTheSpecialTokens has rows that are too short, long enough, and filled on each side.
func TestRowsKeepTheSpecialTokens(t *testing.T) {
	const vocabulary = "[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\na\nb\nc\n"
	right, err := Parse([]byte(vocabulary))
	if err != nil {
		t.Fatal(err)
	}
	file, err := json.Marshal(right)
	if err != nil {
		t.Fatal(err)
	}
	left, err := Parse([]byte(strings.NewReplacer(
		`"truncation":null`, `"truncation":{"direction":"Left","max_length":5,"strategy":"LongestFirst","stride":0}`,
		`"padding":null`, `"padding":{"strategy":"BatchLongest","direction":"Left","pad_to_multiple_of":null,"pad_id":1,"pad_type_id":0,"pad_token":"[UNK]"}`,
	).Replace(string(file))))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		tok  *Tokenizer
		want []int32
	}{
		{right, []int32{2, 3}}, {right, []int32{2, 5, 6, 3}}, {right, []int32{2, 5, 6, 7, 3, 0, 0}},
		{left, []int32{2, 6, 7, 3}}, {left, []int32{1, 1, 2, 5, 6, 7, 3}},
	} {
		row := make([]int32, len(c.want))
		c.tok.Row(row, "a b c")
		if !slices.Equal(row, c.want) {
			t.Errorf("row %v, want %v", row, c.want)
		}
		file, err := json.Marshal(c.tok.ForRows(len(row)))
		if err != nil {
			t.Fatal(err)
		}
		sized, err := Parse(file)
		if err != nil {
			t.Fatal(err)
		}
		clear(row)
		sized.Row(row, "a b c")
		if !slices.Equal(row, c.want) || sized.MaxLength() != len(row) {
			t.Errorf("with its length in the file, row %v of %d, want %v", row, sized.MaxLength(), c.want)
		}
		if want := fmt.Sprintf(`"strategy":{"Fixed":%d}`, len(row)); !strings.Contains(string(file), want) {
			t.Errorf("the file has no %s", want)
		}
	}
	if left.MaxLength() != 5 {
		t.Errorf("the limit is %d, want 5", left.MaxLength())
	}
}

func TestLowerCaseIsInferredFromAVocabulary(t *testing.T) {
	for _, c := range []struct {
		tokens string
		want   int32 // id of "THE"
	}{{"the\nℝ\n", 5}, {"the\nTHE\n", 6}} {
		tok, err := Parse([]byte("[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\n" + c.tokens))
		if err != nil {
			t.Fatal(err)
		}
		if got := tok.Encode(nil, "THE", false); !slices.Equal(got, []int32{c.want}) {
			t.Errorf("%q: ids %v, want %d", c.tokens, got, c.want)
		}
	}
}
