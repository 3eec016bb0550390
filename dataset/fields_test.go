package dataset

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// guessed opens the data at a path as dlnode init does for a text encoder. It returns the number of samples and all messages, or the error.
func guessed(t *testing.T, path string, known Hints, version int) (said string) {
	env := Env{CacheDir: t.TempDir(), Fitted: tinyEncoder(t, "bert"), Numerics: version}
	if known.Task == "retrieval" {
		env.Fitted.Preprocess.Prompts = &Prompts{}
	}
	if known.Input == "" {
		known.Input = "text"
	}
	g, err := GuessSpec(t.Context(), path, known, env)
	if err != nil {
		return "error: " + err.Error()
	}
	if chats, ok := g.Spec.(*Chats); ok {
		chats.Tokenizer = chatModel
	}
	g.Spec = WithoutTestSplit(g.Spec)
	train, test, err := g.Open(t.Context(), env)
	if err != nil {
		return "error: " + err.Error()
	}
	defer Close(train, test)
	return fmt.Sprint(train.Len(), " samples: ", Notes(train), SkippedText(train))
}

func TestAFieldThatLooksLikeAVerdictMustBeSettled(t *testing.T) {
	t.Parallel()
	const (
		pair   = `{"query": "the soup $n", "document": "good $n", `
		spans  = `{"text": "good soup $n", "spans": [{"start": 0, "end": 4, "label": "X"`
		chat   = `{"prompt": "a $n", "completion": "b", `
		listed = `{"query": "the soup $n", "document": [{"text": "bad $n", "fits": false}, {"text": "good $n", "fits": $2}]}`
	)
	pairs, chats := Hints{Task: "retrieval"}, Hints{Input: languageInput}
	for _, c := range []struct {
		row   string
		known Hints
		where string
		want  []string
	}{
		{listed, pairs, "document.fist=true", []string{"error: ", `no entry of column document has the key "fist" (expected one of fits, text)`}},
		{spans + `, "ok": $2}]}`, Hints{}, "spans.okay=1", []string{"error: ", `has the key "okay"`}},
		{pair + `"similar": $2}`, pairs, "", []string{"error: ", "similar has values that look like a verdict (0, 1)", "--where similar=1"}},
		{pair + `"similar": $2}`, pairs, "Similar=true", []string{"30 samples", "where selects 30 of 60 rows", "similar as filter"}},
		{pair + `"similar": $2.0E+00}`, pairs, "similar=1", []string{"30 samples"}},
		{pair + `"similar": $2}`, pairs, "similar=*", []string{"60 samples"}},
		{pair + `"similar": $2, "part": $20}`, pairs, "similar=1; part=1,2,3", []string{"6 samples"}},
		{pair + `"similar": $2}`, pairs, "similar=2", []string{"error: ", "no training rows remain"}},
		{pair + `"similar": $2}`, pairs, "simlar=1", []string{"error: ", `there is no column "simlar"`}},
		{pair + `"similar": $2}`, pairs, "similar>=1", []string{"error: ", "is not a condition"}},
		{pair + `"similar": 1, "batch_id": $2, "page": $n}`, pairs, "", []string{"60 samples", "unused: similar, batch_id, page"}},
		{pair + `"score": 0.$n}`, pairs, "", []string{"error: ", "score has values"}},
		{pair + `"meta": {"ok": $2}}`, pairs, "", []string{"error: ", "--where meta.ok=1"}},
		{pair + `"meta": {"ok": $2}}`, pairs, "meta.ok=1", []string{"30 samples"}},
		{listed, pairs, "", []string{"error: ", "--where document.fits=1"}},
		{listed, pairs, "document.fits=1", []string{"30 samples"}},
		{spans + `}], "checked": $2}`, Hints{}, "", []string{"error: ", "--where checked=1"}},
		{spans + `}], "checked": $2}`, Hints{}, "checked=1", []string{"30 samples", "text as input; spans as target; checked as filter"}},
		{spans + `, "correct": $2}]}`, Hints{}, "", []string{"error: ", "--where spans.correct=1"}},
		{spans + `, "correct": $2}]}`, Hints{}, "spans.correct=1", []string{"30 samples"}},
		{spans + `, "token_start": $2}], "annotator": $2, "tokens": [{"ws": $2}]}`, Hints{}, "", []string{"60 samples"}},
		{chat + `"correct": $2}`, chats, "", []string{"60 samples", "{true correct has values"}},
		{chat + `"correct": $2}`, chats, "correct=1", []string{"30 samples", "completion as target; correct as filter"}},
		{`{"messages": [{"role": "user", "content": "soup $n"}, {"role": "assistant", "content": "good"}]}`, chats, "messages.rol=user", []string{"error: ", `has the key "rol"`}},
		{chat + `"weight": $2}`, chats, "", []string{"30 samples", "weight as mark"}},
		{`{"text": "the good soup $n", "label": "c$2", "part": $20, "id": $n}`, Hints{}, "part=0,1", []string{"6 samples", "label as target; part as filter; unused: id"}},
		{`{"text": "the good soup $n", "label": {"answer": "c$2"}}`, Hints{}, "", []string{"error: ", "holds spans or other objects"}},
	} {
		c.known.Where = c.where
		got := guessed(t, tableOfPairs(t, "t.jsonl", "", c.row), c.known, 0)
		for i, want := range c.want {
			if !strings.Contains(got, want) || i == 0 && !strings.HasPrefix(got, want) {
				t.Errorf("%s where %q: got %s, want %q", c.row, c.where, got, want)
			}
		}
		if c.where != "" && strings.Contains(got, "verdict") {
			t.Errorf("%s where %q: got %s", c.row, c.where, got)
		}
	}
}

func TestOnlyAFieldOfWholeSentencesIsAVerdictOnWords(t *testing.T) {
	t.Parallel()
	for rows, want := range map[string]string{
		"$n,the,O,$2\n$n,soup,B-X,$2": "error: dataset: ok has values",
		"$n,the,O,$2\n$n,soup,B-X,":   "error: dataset: ok has values",
		"$n,the,O,$2\n$n,soup,B-X,1":  "60 samples",
	} {
		if got := guessed(t, tableOfPairs(t, "t.csv", "sentence_id,word,tag,ok\n", rows), Hints{}, 0); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %q", rows, got, want)
		}
	}
}

func TestAJobFileWithAVerdictStillTrains(t *testing.T) {
	t.Parallel()
	env, p := Env{CacheDir: t.TempDir(), Fitted: tinyEncoder(t, "bert")}, newPairs()
	env.Fitted.Preprocess.Prompts = &Prompts{}
	p.Path = filepath.Join(writeTree(t, map[string][]byte{"t.csv": []byte("query,document,ok\n" + strings.Repeat("a,b,Accept\nc,d,reject\n", 2))}), "t.csv")
	d, _ := opened(t, p, env)
	if got := fmt.Sprint(Notes(d)); !strings.Contains(got, "{true ok has values that look like a verdict (reject, Accept)") {
		t.Errorf("got %s", got)
	}
}

func TestExportsOfAnnotationTools(t *testing.T) {
	t.Parallel()
	const x, y = `[[0, 4, "X"]]`, `[[0, 4, "Y"]]`
	row := func(id int, spans, more string) string {
		return fmt.Sprintf(`{"id": %d, "text": "good soup %d", "label": %s%s}`+"\n", id, id, spans, more)
	}
	for name, c := range map[string]struct {
		files        map[string]string
		want, before string // in the newest numerics version, and in version 6
	}{
		"Prodigy": {
			map[string]string{"a.jsonl": row(1, x, `, "answer": "accept"`) + row(2, y, `, "answer": "reject"`) + row(3, y, `, "answer": "ignore"`)},
			"texts: 1, with the entities X (1) ", "texts: 3,",
		},
		"Label Studio's JSON-MIN": {
			map[string]string{"a.jsonl": row(1, x, `, "annotation_id": 1`) + row(1, y, `, "annotation_id": 2`) + row(2, "[]", `, "annotation_id": 3`) +
				row(2, y, `, "annotation_id": 4`) + row(3, "[]", "")},
			"texts: 2, with the entities X (1) ", "texts: 5,",
		},
		"doccano's archive": {
			map[string]string{"admin.jsonl": row(1, "[]", "") + row(2, "[]", ""), "ann.jsonl": row(1, x, "") + row(2, "[]", ""), "bob.jsonl": row(1, y, "") + row(2, x, "")},
			"texts: 2, with the entities X (2) ", "error",
		},
		"Label Studio's CoNLL": {
			map[string]string{"a.conll": "the -X- _ O\nsoup -X- _ B-Company Name\n\nthe -X- _ O\nthe -X- _ O\nfilm -X- _ B-Company Site\n"},
			"Company Name (1), Company Site (1)", "Company (2)",
		},
		"CRLF in a CSV file": {
			map[string]string{"a.csv": "text,label\n\"good\r\n\r\nsoup film\",\"[[8, 12, \"\"X\"\"]]\"\n\"bad\nsoup\",\"[[4, 8, \"\"X\"\"]]\"\n"},
			"texts: 2, with the entities X (2) 0 } {false columns", "widened",
		},
		"CRLF in a browser": {
			map[string]string{"a.jsonl": `{"text": "good\r\n\r\n\r\nsoup film", "label": [[7, 11, "X"]]}`},
			"code points, with LF line ends", "widened",
		},
	} {
		tree := map[string][]byte{}
		for file, content := range c.files {
			tree[file] = []byte(content)
		}
		dir := writeTree(t, tree)
		for version, want := range map[int]string{7: c.want, 6: c.before} {
			if got := guessed(t, dir, Hints{}, version); !strings.Contains(got, want) {
				t.Errorf("%s, numerics %d: got %s, want %q", name, version, got, want)
			}
		}
	}
}

func TestTheErrorForOneNestedObjectShowsItsKeysAndTheRecordOfTheTask(t *testing.T) {
	t.Parallel()
	const export = `{"version": 2, "data": [{"title": "a", "qas": [{"id": 1}, {"id": 2}, {"id": 3}], "tags": ["x"]}, {"title": "b"}]}`
	const found = "it has {data: [2 × {qas: [3 × {id}], tags: [1 × value], title}], version}"
	for record, known := range map[string]Hints{
		`"prompt": "…"`: {Input: languageInput},
		`{"text": "…"`:  {Input: "text"},
		`{"query": "…"`: {Input: "text", Task: "retrieval"},
		`{"size": 1.5`:  {},
		`{"tokens": [`:  {Input: "text", Task: entitiesTask},
	} {
		for _, content := range []string{export, strings.ReplaceAll(export, "{", "{\n  ")} {
			path := filepath.Join(writeTree(t, map[string][]byte{"a.json": []byte(content)}), "a.json")
			_, err := GuessSpec(t.Context(), path, known, Env{CacheDir: t.TempDir()})
			if got := fmt.Sprint(err); !strings.Contains(got, found) || !strings.Contains(got, record) {
				t.Errorf("%+v: got %s", known, got)
			}
		}
	}
}

func TestOneChatWithANamedAnswerIsNoNestedObject(t *testing.T) {
	t.Parallel()
	const chat = `{"chosen": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "b"}], "rejected": [{"role": "user", "content": "a"}]}`
	path := filepath.Join(writeTree(t, map[string][]byte{"a.jsonl": []byte(chat)}), "a.jsonl")
	_, err := GuessSpec(t.Context(), path, Hints{Input: languageInput, Target: "chosen"}, Env{CacheDir: t.TempDir()})
	must(t, err)
}

func TestFilesThatAreNotReadAreNamed(t *testing.T) {
	t.Parallel()
	text := []byte(`{"text": "good soup", "label": "a"}` + "\n" + `{"text": "bad film", "label": "b"}`)
	for want, files := range map[string][]string{
		"the layout of BEIR":          {"corpus.jsonl", "queries.jsonl", "qrels/train.tsv"},
		"with a pattern): extra.json": {"a.jsonl", "b.jsonl", "extra.json"},
	} {
		tree := map[string][]byte{}
		for _, name := range files {
			tree[name] = text
		}
		if got := guessed(t, writeTree(t, tree), Hints{}, 0); !strings.Contains(got, want) {
			t.Errorf("%v: got %s, want %q", files, got, want)
		}
	}
}
