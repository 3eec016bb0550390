package dataset

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/data/tagged"
	"github.com/dlnode/dlnode/internal/data/tokenizer"
)

// tinyEncoder returns the preprocessing of one of the tiny published models.
func tinyEncoder(t *testing.T, name string) *Preprocessing {
	subwords, err := tokenizer.Open(filepath.Join("..", "internal", "family", "testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	tok := &text.Tokenizer{Options: text.Default()}
	tok.Subwords, tok.MaxLen = subwords, 128
	return &Preprocessing{Preprocess: &Preprocess{Text: tok}}
}

// openTagged detects the format of a file, and reads it in windows of 16 tokens.
func openTagged(t *testing.T, content string) (Dataset, error) {
	env := Env{CacheDir: t.TempDir(), Fitted: tinyEncoder(t, "bert")}
	path := filepath.Join(t.TempDir(), "a.txt")
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
	g, err := GuessSpec(t.Context(), path, Hints{Input: "text"}, env)
	if err != nil || g.Spec.Kind() != "tagged" {
		return nil, errors.New("other data")
	}
	spec := g.Spec.(*Tagged)
	spec.MaxLen, spec.KeepOrder = 16, true
	d, _, err := Open(t.Context(), spec, env)
	t.Cleanup(func() { Close(d) })
	return d, err
}

// labeledTokens lists the tokens that have a label, with a bar after each sample.
func labeledTokens(t *testing.T, d Dataset) (all string) {
	info := d.Info()
	x, y := make([]float32, info.Target), make([]float32, info.Target)
	for i := range d.Len() {
		if _, err := d.Read(i, x, y); err != nil {
			t.Fatal(err)
		}
		for at, class := range y {
			if class != Padding {
				all += PreprocessingOf(info).Words(x[at:at+1]) + "/" + info.ClassName(int(class)) + " "
			}
		}
		all += "| "
	}
	return all
}

func TestAllTaggedFormatsGiveTheSameSamples(t *testing.T) {
	const want = "[UNK]/O good/B-X film/I-X soup/B-X | bad/O | "
	for name, content := range map[string]string{
		"IOB2":       "😀\tO\ngood\tB-X\nfilms\tI-X\nsoup\tB-X\n\t\nbad\tO",
		"CoNLL-2003": "-DOCSTART- -X- O O\r\n\r\n# SYM O O\r\ngood JJ I-NP I-X\r\nfilms NNS I-NP I-X\r\nsoup NN B-NP B-X\r\n\r\nbad JJ O O\r\n",
		"BIOES":      "\ufeffword tag\n\" O\ngood B-X\nfilms E-X\nsoup S-X\n\n\nbad O\n",
		"numbered":   "# id = 1\n1\t😀\tO\tO\n2\tgood\tB-X\tO\n3\tfilms\tL-X\tU-Y\n4\tsoup\tU-X\tO\n\n# id = 2\n1\tbad\tO\tO\n",
		"words":      "Sentence #,Word,POS,Tag\nSentence: 1,😀,SYM,O\n,good,JJ,B-X\n,films,NNS,I-X\n,soup,NN,B-X\nSentence: 2,bad,JJ,O\n",
		"words, tab": "sentence_id\twords\tlabels\n0\t😀\tO\n0\tgood\tB-X\n0\tfilms\tI-X\n0\tsoup\tB-X\n1\tbad\tO\n",
		"empty rows": "word;tag\n😀;O\ngood;B-X\nfilms;I-X\nsoup;B-X\n;\nbad;O\n",
		"sentences":  "sentence,tags\n😀 good films soup,O B-X I-X B-X\nbad,O\n",
		"pandas":     "tokens\tner_tags\n['\\U0001f600', \"good\", 'films', 'soup']\t['O' 'B-X' 'I-X' 'B-X']\n['bad']\t['O']\n",
		"lists": `{"tokens": ["😀", "good", "films", "soup"], "ner_tags": ["O", "B-X", "I-X", "B-X"]}
			{"tokens": ["bad"], "ner_tags": ["O"]}`,
		"doccano": `{"id": 1, "text": "😀 good\nfilms soup", "label": [[13, 17, "X"], [2, 13, "X"]]}
			{"id": 2, "text": "bad", "label": []}`,
		"Label Studio, UTF-16": `[{"data": {"text": "😀 good films soup"}, "annotations": [{"was_cancelled": true, "result": []}, {"result": [
			{"value": {"start": 3, "end": 13, "text": "good films", "labels": ["X"]}}, {"value": {"choices": ["a"]}},
			{"value": {"start": 14, "end": 18, "text": "soup", "labels": ["X"]}}]}]},
			{"data": {"text": "bad"}, "annotations": [{"result": []}]}]`,
	} {
		if d, err := openTagged(t, content); err != nil {
			t.Errorf("%s: %v", name, err)
		} else if got := labeledTokens(t, d); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestMistakesInTaggedFilesAreReported(t *testing.T) {
	const spans = `{"text": "bad", "label": [[0, 3, "X"]]}` + "\n" + `{"text": "good films", "label": `
	for content, want := range map[string]string{
		spans + `[[0, 10, "X"], [5, 10, "Y"]]}`:                             `a.txt:2: the spans "good films" (X) and "films" (Y) overlap`,
		spans + `[[5, 9, "X"]]}`:                                            `"film" at a.txt:2`,
		spans + `[[5, 11, "X"]]}`:                                           "a.txt:2: the span from 5 to 11 is not a part of the text",
		spans + `[{"start": 0, "end": 4, "text": "bad", "labels": ["X"]}]}`: `a.txt:2: the span from 0 to 4 should be "bad"`,
		"sentence,tags\nbad film,O B-X\nthe good film,O B-X\n":              "a.txt:3: 3 words, but 2 tags",
		"bad O\nfilm B-X\n\nthe O\nsoup 1\n":                                `a.txt:5: "1" is not a tag`,
		"bad O\nfilm B-X\n\nthe O\nsoup\n":                                  `a.txt:5: "soup" has no column 2`,
		`{"tokens": ["bad", "film"], "ner_tags": [0, 1]}`:                   "the tags in column ner_tags are numbers",
		"bad O\nfilm B-X\nsoup B-x\n":                                       `"X" and "x" are learned as different types`,
		"sentence,tags\nthe bad film,O O B-X\n\nthe good film,O B-X O\n":    "X (2)",
		"bad O\nfilm B-X\n\nxyz O\n":                                        "unknown tokens: 1, such as a.txt:4",
		`{"tokens": ["bad", "film"], "labels": [0, 1, 0]}`:                  "other data",
		`{"text": "bad", "entities": [[0, 3, "X"]], "topic": "a"}`:          "other data",
		"the bad film\tO O X-B\nthe good film\tO X-B X-I\nthe soup\tO O\n":  "texts: 3,",
		"doc_id,word,tag\n1,bad,O\n\n1,film,B-X\n":                          "texts: 2,",
		"the O\n\n#Paris LOC\nbad O\n":                                      "LOC (1)",
		"text,group\ngood,O\nbad,B\nfine,O\nsoup,B-\n":                      "other data",
		"text,tags,intent\nbad film,O B-X,rate\n":                           "other data",
	} {
		d, err := openTagged(t, content)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(Notes(d))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", content, got, want)
		}
	}
}

func TestWindowsLabelEachWordOnceAndStayTogether(t *testing.T) {
	d, err := openTagged(t, strings.Repeat("the O\ngood B-X\nbad I-X\nfilms I-X\n", 9)+"\nsoup O\n")
	if err != nil {
		t.Fatal(err)
	}
	got := labeledTokens(t, d)
	if strings.ReplaceAll(got, "| ", "") != strings.Repeat("the/O good/B-X bad/I-X film/I-X ", 9)+"soup/O " || regexp.MustCompile(`\| \w+/I`).MatchString(got) {
		t.Errorf("got %s", got)
	}
	keys, err := KeysOf(t.Context(), d)
	if err != nil || len(slices.Compact(keys.Keys)) != 2 || SplitPoint(d, 2) != d.Len()-1 {
		t.Errorf("got the keys %v (%v), and a split at %d of %d", keys.Keys, err, SplitPoint(d, 2), d.Len())
	}
}

// bench/pretrained/entities.py compares the offsets of published tokenizers with those of transformers.
func TestWordsKeepTheirOffsetsAndTheTokensOfTheText(t *testing.T) {
	const sentence = "👩\u200d🔬 the cafe\u0301, good films"
	for _, name := range []string{"bert", "roberta", "xlm-roberta"} {
		tok := tinyEncoder(t, name).Preprocess.Text
		var ids []int32
		var words []string
		for _, w := range (tagged.Text{Text: sentence}).Tokenize(tok).Words {
			ids, words = append(ids, w.IDs...), append(words, sentence[w.Start:w.End])
		}
		want := "|the|cafe\u0301|,|good|films"
		if name == "xlm-roberta" { // the accent and the comma are one unknown token
			want = "|the|cafe\u0301,|good|films"
		}
		if got := "|" + strings.Join(words, "|"); !strings.HasSuffix(got, want) || !slices.Equal(ids, tok.Subwords.Encode(nil, sentence, false)) {
			t.Errorf("%s: got the words %q with the tokens %v", name, got, ids)
		}
	}
}
