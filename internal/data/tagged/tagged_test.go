package tagged

import (
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/data/schema"
)

func TestTagsOfEverySchemeAreDecoded(t *testing.T) {
	for _, c := range []struct {
		name, tags string
		want       []Span
	}{
		{"no entity", "O O", nil},
		{"IO", "PER PER O LOC", []Span{{0, 2, "PER"}, {3, 4, "LOC"}}},
		{"IOB1", "I-PER I-PER B-PER", []Span{{0, 2, "PER"}, {2, 3, "PER"}}},
		{"IOB2", "B-PER I-PER B-PER", []Span{{0, 2, "PER"}, {2, 3, "PER"}}},
		{"BIOES", "B-ORG I-ORG E-ORG S-ORG", []Span{{0, 3, "ORG"}, {3, 4, "ORG"}}},
		{"BILOU", "B-ORG I-ORG L-ORG U-ORG", []Span{{0, 3, "ORG"}, {3, 4, "ORG"}}},
		{"inside after outside", "B-PER O I-PER", []Span{{0, 1, "PER"}, {2, 3, "PER"}}},
		{"inside after the end", "S-PER I-PER", []Span{{0, 1, "PER"}, {1, 2, "PER"}}},
		{"inside of another type", "B-PER I-LOC", []Span{{0, 1, "PER"}, {1, 2, "LOC"}}},
		{"hyphen in the type", "B-creative-work I-creative-work", []Span{{0, 2, "creative-work"}}},
	} {
		if got := Decode(strings.Fields(c.tags)); !slices.Equal(got, c.want) {
			t.Errorf("%s: %s is %v, want %v", c.name, c.tags, got, c.want)
		}
	}
}

func TestEntitiesAreEncodedInTheSchemeOfTheModel(t *testing.T) {
	entities := []Span{{0, 3, "PER"}, {4, 5, "PER"}}
	for _, c := range []struct{ name, tags, want, unknown string }{
		{"IO", "O I-PER", "I-PER I-PER I-PER O I-PER", ""},
		{"IOB2", "I-PER B-PER O", "B-PER I-PER I-PER O B-PER", ""},
		{"BIOES", "O B-PER I-PER E-PER S-PER", "B-PER I-PER E-PER O S-PER", ""},
		{"BILOU", "O B-PER I-PER L-PER U-PER", "B-PER I-PER L-PER O U-PER", ""},
		{"another case", "O B-per I-per", "B-per I-per I-per O B-per", ""},
		{"both cases", "O B-per I-per B-PER I-PER", "B-PER I-PER I-PER O B-PER", ""},
		{"unknown type", "O B-LOC I-LOC", "O O O O O", "PER"},
	} {
		tags := strings.Fields(c.tags)
		classes, unknown := Encode(entities, 5, tags)
		var got []string
		for _, class := range classes {
			got = append(got, tags[class])
		}
		if strings.Join(got, " ") != c.want || strings.Join(slices.Compact(unknown), " ") != c.unknown {
			t.Errorf("%s: got %v with unknown types %v, want %s with %q", c.name, got, unknown, c.want, c.unknown)
		}
	}
}

// readOne returns the only record of a file.
func readOne(t *testing.T, o Options, file string) record {
	t.Helper()
	o.TempDir = t.TempDir()
	records, err := o.read(t.Context(), []byte(file+"\n"), new(schema.Usage), new(diag.Log))
	if err != nil || len(records) != 1 {
		t.Fatalf("got %+v, %v; want one record", records, err)
	}
	return records[0]
}

// The text has 13 code points, 14 UTF-16 units and 17 bytes.
func TestEveryFormatGivesTheSameSpansOfBytes(t *testing.T) {
	const text = "😀 in São Luis"
	want := []Span{{len("😀 in "), len(text), "LOC"}}
	for name, file := range map[string]string{
		"CoNLL":             "😀 O\nin O\nSão B-LOC\nLuis I-LOC",
		"CoNLL-2003":        "-DOCSTART- -X- -X- O\n\n😀 SYM O O\nin IN B-PP O\nSão NNP B-NP B-LOC\nLuis NNP I-NP I-LOC",
		"numbered words":    "# sent_id = 1\n1\t😀\tO\n2\tin\tO\n3\tSão\tB-LOC\n4\tLuis\tI-LOC",
		"lists":             `{"tokens": ["😀", "in", "São", "Luis"], "ner_tags": ["O", "O", "B-LOC", "I-LOC"]}`,
		"numbered tags":     `{"tokens": ["😀", "in", "São", "Luis"], "ner_tags": [0, 0, 1, 2]}`,
		"lists from pandas": "tokens,tags\n" + `"['😀', 'in', 'São', 'Luis']","['O', 'O', 'B-LOC', 'I-LOC']"`,
		"doccano":           `{"text": "😀 in São Luis", "label": [[5, 13, "LOC"]]}`,
		"doccano relations": `{"text": "😀 in São Luis", "entities": [{"start_offset": 5, "end_offset": 13, "label": "LOC"}]}`,
		"UTF-16 offsets":    `{"text": "😀 in São Luis", "label": [{"start": 6, "end": 14, "text": "São Luis", "labels": ["LOC"]}]}`,
		"UTF-16, no quote":  `{"text": "😀 in São Luis", "label": [[6, 14, "LOC"]]}`,
		"bytes":             `{"text": "😀 in São Luis", "label": [[8, 17, "LOC"]]}`,
		"suffixes":          "😀 -\nin -\nSão LOC_B\nLuis LOC_I",
		"lower case":        "😀 o\nin o\nSão b-LOC\nLuis i-LOC",
		"colons and zeros":  `{"tokens": ["😀", "in", "São", "Luis"], "ner_tags": ["0", "0", "B:LOC", "I:LOC"]}`,
		"CoNLL-U":           strings.NewReplacer(" ", "\t", "…", "\t_\t_\t_\t_\t0\tdep\t_\t").Replace("1 😀…name=O\n2-3 im…_\n2 in…SpaceAfter=No\n3 São…name=B-LOC\n4 Luis…SpaceAfter=No|name=I-LOC"),
		"a rejected span":   `{"text": "😀 in São Luis", "spans": [{"start": 2, "end": 4, "label": "LOC", "answer": "reject"}, {"start": 5, "end": 13, "label": "LOC"}]}`,
		"Label Studio":      `[{"data": {"text": "😀 in São Luis"}, "annotations": [{"result": [{"value": {"start": 5, "end": 13, "labels": ["LOC"]}}]}]}]`,
	} {
		t.Run(name, func(t *testing.T) {
			var o Options
			if name == "numbered tags" {
				o.TagNames = Names([]string{"LOC"})
			}
			if got := readOne(t, o, file); got.Invalid != "" || got.Text.Text != text || !slices.Equal(got.Entities, want) {
				t.Errorf("got %+v, want %q with %v", got, text, want)
			}
		})
	}
}

func TestInvalidSpansAreRejected(t *testing.T) {
	for spans, want := range map[string]string{
		`[[3, 9, "LOC"]]`:  "not a part of the text",
		`[[-1, 2, "LOC"]]`: "not a part of the text",
		`[[3, 3, "LOC"]]`:  "not a part of the text",
		`[[3, 8]]`:         "not a span",
		`"LOC"`:            "not a list of spans",
		`[{"start": 3, "end": 8, "labels": ["LOC", "ORG"]}]`:          "one type",
		`[{"start": 3, "end": 8, "text": "Rome", "labels": ["LOC"]}]`: `should be "Rome"`,
		`[{"was_cancelled": true, "result": []}]`:                     "skipped",
	} {
		text, err := withSpans("to Paris", decode([]byte(spans)))
		if err == nil {
			_, err = text.entities(measures[0])
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", spans, err, want)
		}
	}
}

func TestPunctuationAndUnspacedScriptsEndWords(t *testing.T) {
	for _, words := range [][]string{
		{"B2B"},
		{"(", "U", ".", "S", ".", ")"},
		{"cafe\u0301s", "!"}, // with a combining accent
		{"東", "京", "2020"},
	} {
		field := strings.Join(words, "")
		var got []string
		start := 0
		for _, end := range wordEnds(field, 0) {
			got = append(got, field[start:end])
			start = end
		}
		if !slices.Equal(got, words) {
			t.Errorf("%q has the words %q, want %q", field, got, words)
		}
	}
}

func TestSpansAreAlignedToWholeWords(t *testing.T) {
	k := &Tokens{text: "to New York", Words: []Word{{Start: 0, End: 2}, {Start: 3, End: 6}, {Start: 7, End: 11}}}
	for _, c := range []struct {
		name             string
		bytes, want, cut []Span
		fails            bool
	}{
		{name: "exact", bytes: []Span{{3, 11, "LOC"}}, want: []Span{{1, 3, "LOC"}}},
		{name: "with spaces", bytes: []Span{{2, 7, "LOC"}}, want: []Span{{1, 2, "LOC"}}},
		{name: "part of a word", bytes: []Span{{4, 11, "LOC"}}, want: []Span{{1, 3, "LOC"}}, cut: []Span{{4, 11, "LOC"}}},
		{name: "only a space", bytes: []Span{{2, 3, "LOC"}}, fails: true},
		{name: "shared word", bytes: []Span{{3, 8, "LOC"}, {9, 11, "ORG"}}, fails: true},
	} {
		got, cut, err := k.Align(c.bytes)
		if (err != nil) != c.fails || !slices.Equal(got, c.want) || !slices.Equal(cut, c.cut) {
			t.Errorf("%s: got %v, cut %v, %v; want %v, cut %v, failure %t", c.name, got, cut, err, c.want, c.cut, c.fails)
		}
	}
}
