package dataset

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/source"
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

// corpusIn writes files and returns a spec for the path below their directory.
func corpusIn(t testing.TB, path string, length int, files map[string]string) (*Corpus, Env) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	c := newCorpus()
	c.Path, c.SequenceLength = path, length
	return c, Env{Dir: dir, CacheDir: t.TempDir()}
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
	text := []rune(prose(1, 3*source.ChunkBytes)) // some pieces, many records
	c, env := corpusIn(t, "text.txt", length, map[string]string{"text.txt": string(text)})
	d, _ := opened(t, c, env)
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
	c, env := corpusIn(t, "text.txt", length, map[string]string{"text.txt": text})
	whole, _ := opened(t, c, env)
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

func TestPartsOfACorpusShareNoToken(t *testing.T) {
	t.Parallel()
	files := map[string]string{}
	for part, letter := range map[string]string{"train": "a", "valid": "b", "test": "c"} {
		files["wiki."+part+".tokens"] = strings.Repeat(letter+"x", 500)
	}
	c, env := corpusIn(t, ".", 10, files)
	c.Tokenizer = byByte
	train, test := opened(t, c, env)
	held := HeldOut(train)
	if train.Len() != 198 || held != 99 || test.Len() != 99 {
		t.Fatalf("%d samples, %d of them for validation, and %d to test; want 198, 99 and 99", train.Len(), held, test.Len())
	}
	for _, part := range []struct {
		d      Dataset
		letter string
	}{{Slice(train, 0, 99), "a"}, {Slice(train, 99, 198), "b"}, {test, "c"}} {
		for i, text := range readText(t, part.d, 0, part.d.Len(), part.d.Read) {
			if strings.Trim(text, part.letter+"x") != "" {
				t.Fatalf("sample %d of part %s is %q", i, part.letter, text)
			}
		}
	}
}

func TestTheTextToTestIsTheEnd(t *testing.T) {
	t.Parallel()
	text := prose(4, 20_000)
	c, env := corpusIn(t, "*.txt", 10, map[string]string{"1.txt": text[:8000], "2.txt": text[8000:], "notes.md": "none"})
	c.TestSplit, c.Tokenizer = 0.25, byByte
	train, test := opened(t, c, env)
	share := float64(test.Len()) / float64(test.Len()+train.Len())
	if share < 0.25 || share > 0.26 {
		t.Errorf("%.3f of the samples are to test, want 0.25", share)
	}
	all := readText(t, test, test.Len()-1, test.Len(), test.Read)
	if !strings.Contains(text[len(text)-30:], strings.Trim(all[0], "\ufffd")) { // a window of bytes may cut characters
		t.Errorf("the last sample to test is %q, which is not the end of the text", all[0])
	}
}

// The content counts, not how it is stored.
func TestFormsOfACorpusGiveTheSameSamples(t *testing.T) {
	t.Parallel()
	text := prose(5, 10_000)
	var zipped bytes.Buffer
	z := gzip.NewWriter(&zipped)
	fmt.Fprint(z, text)
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	files := map[string]string{
		"a.txt": text, "b.txt": zipped.String(), "c.txt": string(utf16(text)), "d.txt": strings.ReplaceAll(text, "\n", "\r\n"),
		"e.tar": string(asTar(t, map[string][]byte{"x/1.txt": []byte(text)})), "f/1.txt": text, "f/picture.png": "\x00",
	}
	want := ""
	for _, path := range []string{"a.txt", "b.txt", "c.txt", "d.txt", "e.tar", "f", "[a].txt"} {
		c, env := corpusIn(t, path, 16, files)
		d, _ := opened(t, c, env)
		if got := fmt.Sprint(d.Len(), d.Fingerprint()); want == "" {
			want = got
		} else if got != want {
			t.Errorf("%s has other samples than a.txt", path)
		}
	}
}

func TestAPackedCorpusIsTheSame(t *testing.T) {
	t.Parallel()
	c, env := corpusIn(t, "text.txt", 16, map[string]string{"text.txt": prose(6, 50_000)})
	c.TestSplit = 0.1
	out := filepath.Join(t.TempDir(), "packed")
	if err := Pack(t.Context(), c, env, out); err != nil {
		t.Fatal(err)
	}
	a, b := opened(t, c, env)
	train, test := opened(t, &Packed{Path: out}, env)
	if a.Fingerprint() != train.Fingerprint() || b.Fingerprint() != test.Fingerprint() {
		t.Error("packed data have another fingerprint")
	}
	if _, err := Verify(t.Context(), out, env); err != nil {
		t.Error(err)
	}
	share, err := NewShare(t.Context(), c, a, b)
	if err != nil {
		t.Fatal(err)
	}
	env.Peers, env.KeepDir, env.KeepBytes = share, t.TempDir(), 1<<20
	c.Path = "nowhere"
	from, _ := opened(t, c, env)
	if got, want := readText(t, from, 0, from.Len(), from.Read), readText(t, a, 0, a.Len(), a.Read); !slices.Equal(got, want) {
		t.Error("a peer's data have other samples")
	}
}

func TestOtherTextsAreReadWithTheTokensOfTheModel(t *testing.T) {
	t.Parallel()
	c, env := corpusIn(t, "text.txt", 8, map[string]string{"text.txt": prose(8, 2000), "other.txt": "not to be!? not to be"})
	model, _ := opened(t, c, env)
	other, err := OtherAt(filepath.Join(env.Dir, "other.txt"), "test", c, model.Info())
	if err != nil {
		t.Fatal(err)
	}
	d, _ := opened(t, other, env)
	if got, want := readText(t, d, 0, d.Len(), d.Read), []string{"not to be", "e not to "}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if notes := Notes(d); !notes[0].Warning || !strings.HasPrefix(notes[0].Text, "dropped 2 out-of-vocabulary characters") {
		t.Errorf("notes %v, want a warning of 2 characters", notes)
	}
}

func TestFilesThatAreNotTextsAreListed(t *testing.T) {
	t.Parallel()
	c, env := corpusIn(t, "books", 8, map[string]string{"books/a.txt": prose(8, 2000), "books/paper.pdf": "%PDF-1.4"})
	d, _ := opened(t, c, env)
	if notes := Notes(d); !strings.HasSuffix(notes[0].Text, ": 1, such as paper.pdf") {
		t.Errorf("notes %v, want one about paper.pdf", notes)
	}
}

func TestACorpusThatCannotBeUsedSaysWhy(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Corpus){
		"no file matches": func(c *Corpus) { c.Path = "*.nothing" },
		"the text is too short: it has 2 tokens, but needs more than sequence_length (100)": func(c *Corpus) { c.Path, c.SequenceLength = "short.txt", 100 },
		"not a text":          func(c *Corpus) { c.Path = "binary.txt" },
		"end_token":           func(c *Corpus) { c.EndToken = "<end>" },
		"none of its 1 files": func(c *Corpus) { c.Path = "code" },
		"tokenizer: open":     func(c *Corpus) { c.Tokenizer = "missing.json" },
		"tiny.valid.txt: the text is too short: it has 4 tokens, but needs more than sequence_length (16)": func(c *Corpus) { c.Path = "parts" },
		"distinct characters, expected": func(c *Corpus) { c.Path = "same.txt" },
	} {
		c, env := corpusIn(t, "text.txt", 16, map[string]string{
			"text.txt": prose(7, 1000), "short.txt": "ab", "binary.txt": "a text with a zero\x00in it", "code/main.go": "package main", "same.txt": strings.Repeat("a", 100),
			"parts/tiny.train.txt": prose(7, 1000), "parts/tiny.valid.txt": "to b",
		})
		change(c)
		if _, _, err := Open(t.Context(), c, env); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want an error with %q", c, err, want)
		}
	}
}
