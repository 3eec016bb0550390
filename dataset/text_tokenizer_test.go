package dataset

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset/tokenizer"
)

// TestTextsBecomeTheIdsOfATokenizer reads the same texts from a folder, a table and a packed set, and a new one to predict.
func TestTextsBecomeTheIdsOfATokenizer(t *testing.T) {
	const vocabulary = "[PAD]\n[UNK]\n[CLS]\n[SEP]\n[MASK]\na\ngood\nbad\nfilm\n##s\n!\n"
	folder := writeTree(t, map[string][]byte{
		"neg/1.txt": []byte("A bad film!"),
		"neg/2.txt": []byte("Bad films, bad films, bad films"),
		"pos/1.txt": []byte("Good"),
		"pos/2.txt": []byte("A good film"),
	})
	files := t.TempDir()
	write := func(name, content string) string {
		path := filepath.Join(files, name)
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	vocab := write("vocab.txt", vocabulary)
	csv := write("texts.csv", "text,label\nA bad film!,neg\n\"Bad films, bad films, bad films\",neg\nGood,pos\nA good film,pos\n")
	want := [][]float32{{2, 5, 6, 8, 3, 0}, {2, 5, 7, 8, 10, 3}, {2, 6, 3, 0, 0, 0}, {2, 7, 8, 9, 1, 3}}

	fromFolder := newTextFolder()
	fromFolder.Path, fromFolder.Shuffle = folder, 0
	fromFolder.Tokenizer, fromFolder.MaxLen = vocab, 6
	fromTable := newTextCSV()
	fromTable.Path, fromTable.Shuffle = csv, 0
	fromTable.Tokenizer, fromTable.MaxLen = files, 6 // the directory has the file
	for _, spec := range []Spec{&fromFolder, fromTable} {
		env := Env{CacheDir: t.TempDir()}
		train, _ := opened(t, spec, env)
		if got := rowsInOrder(t, train); !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("%s: rows %v, want %v", spec.Kind(), got, want)
		}
		if notes := Notes(train); !strings.Contains(notes[len(notes)-2].Text, "vocabulary size 11, sequence length 6") {
			t.Errorf("%s: notes are %v", spec.Kind(), notes)
		}
		m, err := DecodePreprocessing(PreprocessingOf(train.Info()).Encode())
		if err != nil {
			t.Fatal(err)
		}
		x := make([]float32, 6)
		if m.Text("A good film", x); !slices.Equal(x, want[0]) || m.Words(x) != "a good film" || !m.Known(x) {
			t.Errorf("%s: a prediction reads %v, %q", spec.Kind(), x, m.Words(x))
		}

		write("vocab.txt", strings.Replace(vocabulary, "good\nbad", "bad\ngood", 1))
		train, _ = opened(t, spec, env)
		if got := rowsInOrder(t, train); got[0][4] != 10 {
			t.Errorf("%s: with another file of the same name, rows are %v", spec.Kind(), got)
		}
		write("vocab.txt", vocabulary)
	}
}

func rowsInOrder(t *testing.T, d Dataset) (rows [][]float32) {
	t.Helper()
	for i := range d.Len() {
		x := make([]float32, d.Info().InputLen())
		if _, err := d.Read(i, x, make([]float32, 1)); err != nil {
			t.Fatal(err)
		}
		rows = append(rows, x)
	}
	slices.SortFunc(rows, slices.Compare)
	return rows
}

func TestOptionsThatATokenizerReplacesAreRejected(t *testing.T) {
	spec := newTextFolder()
	spec.Path, spec.Tokenizer, spec.CharLevel = "texts", "vocab.txt", true
	if err := spec.Validate(); err == nil || !strings.Contains(err.Error(), "char_level: true is not allowed (want it unset when tokenizer is set") {
		t.Errorf("char_level with a tokenizer: %v", err)
	}
	spec.CharLevel, spec.Path = false, writeTree(t, map[string][]byte{"a/1.txt": []byte("a"), "b/1.txt": []byte("b")})
	if _, _, err := Open(t.Context(), &spec, Env{CacheDir: t.TempDir(), Dir: t.TempDir()}); err == nil || !strings.Contains(err.Error(), "tokenizer: open") {
		t.Errorf("a file that is not there: %v", err)
	}
	if _, err := tokenizer.Parse([]byte("a\nb\n")); err == nil || !strings.Contains(err.Error(), "neither a tokenizer.json nor a BERT vocab.txt") {
		t.Errorf("a list of words: %v", err)
	}
}
