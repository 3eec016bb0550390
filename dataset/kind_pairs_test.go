package dataset

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset/text"
)

// tableOfPairs writes a table of 60 rows, in which $n stands for the number of the row, and $2 and $20 for its remainders.
func tableOfPairs(t *testing.T, name, header, row string) string {
	for i := range 60 {
		header += strings.NewReplacer("$n", fmt.Sprint(i), "$20", fmt.Sprint(i%20), "$2", fmt.Sprint(i%2)).Replace(row) + "\n"
	}
	return filepath.Join(writeTree(t, map[string][]byte{name: []byte(header)}), name)
}

func TestTablesThatAreTakenForPairs(t *testing.T) {
	t.Parallel()
	const question, answer = "where is parcel $n of my order?", "it is in depot $20 since last night"
	const both = question + "," + answer
	for _, c := range []struct{ header, row, task, want string }{
		{"Question,Answer\n", both, "", "{Question Answer [] }"},
		{"id,passage,query\n", "$n," + answer + "," + question, "", "{query passage [] }"},
		{"Frage,Antwort\n", both, "", "{Frage Antwort [] }"},
		{"", both, "", "{1 2 [] }"},
		{"question,answer,category\n", both + ",kind$2", "", "{question answer [] }"},
		{"question,answer,state\n", both + ",checked", "", "{question answer [] }"},
		{"anchor,positive,negative_1,negative_2\n", both + ",not here,nor there", "", "{anchor positive [negative_1 negative_2] }"},
		{"question,answer\n", both, "classification", "text_csv"},
		{"question,answer\n", question + ",depot$2", "", "text_csv"},
		{"narrative,issue\n", "parcel $n of my order is late," + answer, "", "text_csv"},
		{"text,label\n", both, "", "text_csv"},
		{"query,passage,label\n", both + ",$2", "", "csv"},
		{"query,passage,label\n", both + ",$2", "similarity", "{query passage [] label}"},
		{"query,passage,label\n", both + ",$2", "retrieval", "{query passage [] }"},
		{"query,document\n", "q$n,d$20", "retrieval", "the columns query, document hold IDs"},
		{"query-id,corpus-id,score\n", "q$n,d$20,1", "retrieval", "the columns query-id, corpus-id, score hold IDs"},
		{"x,y,z\n", both + "," + answer, "retrieval", "cannot find a query and its document"},
	} {
		path := tableOfPairs(t, "t.csv", c.header, c.row)
		g, err := GuessSpec(t.Context(), path, Hints{Input: "text", Embeds: true, Task: c.task}, Env{CacheDir: t.TempDir()})
		_, got, _ := strings.Cut(fmt.Sprint(err), "t.csv: ")
		if err == nil {
			got = g.Spec.Kind()
			if p, ok := g.Spec.(*Pairs); ok {
				got = fmt.Sprint(p.columns())
			}
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%q with the task %q: got %s (error %v), want %s", c.header, c.task, got, err, c.want)
		}
	}
}

func TestPairsOfAQueryStayOnOneSideOfASplit(t *testing.T) {
	t.Parallel()
	env, p := Env{CacheDir: t.TempDir()}, newPairs()
	p.Path, p.TestSplit, p.MaxLen = tableOfPairs(t, "t.jsonl", "", `{"query": "q$20", "document": {"title": "t", "text": "d$n"}}`), 0.22, 8
	options := text.Default()
	options.Tokenizer = "../internal/family/testdata/sentences"
	options, err := withTokenizer(env, options)
	must(t, err)
	options.Tokenizer = ""
	env.Fitted = &Preprocessing{Preprocess: &Preprocess{Text: &text.Tokenizer{Options: options}, Prompts: &Prompts{}}}
	train, test := opened(t, p, env)
	cut, sides := SplitPoint(train, 40), map[uint64]int{}
	for side, d := range []Dataset{Slice(train, 0, cut), Slice(train, cut, train.Len()), test} {
		for i := range d.Len() {
			query := d.ID(i) % 20
			if other, met := sides[query]; met && other != side {
				t.Errorf("query %d is in the splits %d and %d", query, other, side)
			}
			sides[query] = side
		}
	}
	if n := train.Info().Target; n != 2 {
		t.Errorf("labels have %d values, want 2 for documents of a single query", n)
	}
}

func TestCopiesOfADocumentAreOneDocument(t *testing.T) {
	t.Parallel()
	p := newPairs()
	p.Path = filepath.Join(writeTree(t, map[string][]byte{"t.csv": []byte("query,document\nthe,Good soup\nbad,good  soup\n")}), "t.csv")
	for version, want := range map[int]int{6: 2, 7: 1} {
		env := Env{CacheDir: t.TempDir(), Fitted: tinyEncoder(t, "bert"), Numerics: version}
		env.Fitted.Preprocess.Prompts = &Prompts{}
		d, _ := opened(t, p, env)
		documents := map[float32]bool{}
		for _, sample := range readAll(t, d) {
			documents[sample.Y[1]] = true
		}
		if len(documents) != want {
			t.Errorf("numerics %d: got %d documents, want %d", version, len(documents), want)
		}
	}
}
