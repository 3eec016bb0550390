package dataset

import (
	"math/rand/v2"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
)

// prose is a text of n bytes or a little more, with lines, spaces and characters of several bytes.
func prose(seed uint64, n int) string {
	r := rand.New(rand.NewPCG(seed, 1))
	words := []string{"to", "be", "or", "not", "Ærø", "naïve", "—", "question", "日本語", "x"}
	var b strings.Builder
	for b.Len() < n {
		b.WriteString(words[r.IntN(len(words))])
		b.WriteString([]string{" ", " ", " ", "\n", ", ", "\n\n"}[r.IntN(6)])
	}
	return b.String()
}

// corpusOf opens a text as a corpus of characters.
func corpusOf(t testing.TB, text string, length int) Dataset {
	c := newCorpus()
	c.Path, c.SequenceLength = writeTree(t, map[string][]byte{"text.txt": []byte(text)}), length
	d, _ := opened(t, c, Env{CacheDir: t.TempDir()})
	return d
}

// readText returns the text of samples [lo, hi), each with the token after it, and checks that labels are the inputs moved by one.
func readText(t testing.TB, d Dataset, lo, hi int, read func(i int, x, y []float32) (uint64, error)) []string {
	t.Helper()
	info := d.Info()
	tok := info.Preprocess.Windows.Tokenizer
	x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
	var all []string
	for i := lo; i < hi; i++ {
		id, err := read(i, x, y)
		if err != nil || id != d.ID(i) {
			t.Fatalf("sample %d: id %d, %v", i, id, err)
		}
		if !slices.Equal(x[1:], y[:len(y)-1]) {
			t.Fatalf("sample %d: the labels %v are not the tokens after %v", i, y, x)
		}
		ids := []int32{}
		for _, v := range append(slices.Clone(x), y[len(y)-1]) {
			ids = append(ids, int32(v))
		}
		all = append(all, tok.Decode(ids))
	}
	return all
}

func TestWindowsOfATextAreItsTokensInOrder(t *testing.T) {
	t.Parallel()
	const length = 50
	text := []rune(prose(1, source.ChunkBytes+5000)) // two chunks, many records
	d := corpusOf(t, string(text), length)
	if want := (len(text) - 1) / length; d.Len() != want {
		t.Fatalf("%d samples, want %d", d.Len(), want)
	}
	for i, got := range readText(t, d, 0, d.Len(), d.Read) {
		if want := string(text[i*length : (i+1)*length+1]); got != want {
			t.Fatalf("sample %d is %q, want %q", i, got, want)
		}
	}
}

func TestEachPassCutsTheTextAtOtherPlaces(t *testing.T) {
	t.Parallel()
	const length = 30
	text := prose(2, 5000)
	whole := corpusOf(t, text, length)
	d := Slice(whole, 0, 100)
	if !Varies(d) {
		t.Fatal("the samples are the same in each pass")
	}
	places := map[string]bool{}
	for pass := range uint64(8) {
		all := readText(t, d, 0, d.Len(), func(i int, x, y []float32) (uint64, error) {
			return ReadIn(t.Context(), d, Pass{Seed: 3, Number: pass}, i, x, y)
		})
		places[all[1]] = true
		for i := 2; i < len(all); i++ {
			if before, now := []rune(all[i-1]), []rune(all[i]); before[length] != now[0] {
				t.Fatalf("pass %d: sample %d doesn't begin where the one before it ends", pass, i)
			}
		}
		before := string([]rune(text)[98*length : 100*length+1]) // all that the last sample may have
		if !strings.Contains(before, all[99]) {
			t.Fatalf("pass %d: the last sample is %q, want a part of %q", pass, all[99], before)
		}
	}
	if len(places) < 6 {
		t.Errorf("8 passes cut the text at %d places", len(places))
	}
}

// chatModel has a tokenizer of letters, in which <s> is 0, <turn> 1, <end> 2, a line break 4, and a 6.
const chatModel = "../internal/data/chat/testdata/model"

// modelWith returns the directory of a model with the tokenizer of chatModel and other files, given as names and contents in turn.
func modelWith(t *testing.T, files ...string) string {
	tok, err := os.ReadFile(chatModel + "/tokenizer.json")
	must(t, err)
	all := map[string][]byte{"tokenizer.json": tok}
	for f := range slices.Chunk(files, 2) {
		all[f[0]] = []byte(f[1])
	}
	return writeTree(t, all)
}

func TestLanguageSettingsAreReadAndWrittenAsInTransformers(t *testing.T) {
	t.Parallel()
	older := []string{
		"special_tokens_map.json", `{"bos_token": {"content": "<s>"}, "eos_token": "<eot>"}`,
		"tokenizer_config.json", `{"eos_token": "<end>", "pad_token": null, "chat_template": [{"name": "default", "template": "a"}, {"name": "rag", "template": "b"}]}`,
		"config.json", `{"eos_token_id": 1}`, "generation_config.json", `{"eos_token_id": [3, 2], "top_k": 5}`,
	}
	for template, files := range map[string][]string{"a": older, "c": append([]string{"chat_template.jinja", "c"}, older...)} {
		want := &LanguageSettings{Template: template, Tokens: map[string]string{"bos_token": "<s>", "eos_token": "<end>"}, EndIDs: []int32{3, 2}, Generation: map[string]any{"eos_token_id": []any{3.0, 2.0}, "top_k": 5.0}}
		dir := modelWith(t, files...)
		for range 2 {
			w, err := OpenWindows(dir, 8)
			if err != nil || !reflect.DeepEqual(w.Model, want) || w.EndToken != "<end>" {
				t.Fatalf("%+v, %v", w, err)
			}
			written, err := w.Files()
			must(t, err)
			dir = writeTree(t, written)
		}
	}
	if _, err := OpenWindows(modelWith(t, "config.json", `{"eos_token_id": "2"}`), 8); err == nil || !strings.Contains(err.Error(), "eos_token_id is 2, want a token ID") {
		t.Error(err)
	}
}

func TestSpecialTokensAreNotOutOfVocabulary(t *testing.T) {
	t.Parallel()
	w, err := OpenWindows(chatModel, 8)
	if err != nil || w.Read("<turn>a B<end><end>") != "<turn>a <end><end>" {
		t.Error(w.Read("<turn>a B<end><end>"), err)
	}
}

// Without a text to continue, a model has to begin somewhere, also if its texts are one long line.
func TestAnEmptyTextBeginsAsLinesOrWordsDo(t *testing.T) {
	for characters, want := range map[string]string{"\n ab": "\n", " ab": " ", "ab": ""} {
		w := &Windows{Tokenizer: tokenizer.Characters(characters), Length: 2}
		if got := w.Tokenizer.Decode(w.Begin("")); got != want {
			t.Errorf("characters %q: an empty text begins after %q, want %q", characters, got, want)
		}
	}
}
