package dataset

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/dataset/charset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// TestTextsAreReadAsWhenTheRunBegan has the same words in two spellings, which only newer runs join.
func TestTextsAreReadAsWhenTheRunBegan(t *testing.T) {
	spec := newTextFolder()
	spec.Path = writeTree(t, map[string][]byte{
		"neg/1.txt": []byte("it wasn't a ﬁlm for the cafe\u0301"),
		"pos/1.txt": []byte("it wasn’t a film for the café"),
	})
	env := Env{CacheDir: t.TempDir()}
	words := map[int]int{numerics.Released: 10, numerics.Newest: 7}
	for version, want := range words {
		env.Numerics = version
		train, _ := opened(t, &spec, env)
		if got := train.Info().Preprocess.Text.Words; len(got) != want {
			t.Errorf("numerics %d: words %q, want %d", version, got, want)
		}
		m, err := DecodePreprocessing(PreprocessingOf(train.Info()).Encode())
		if err != nil {
			t.Fatal(err)
		}
		a, b := make([]float32, 7), make([]float32, 7)
		m.Text("a film’s ﬁlm", a)
		m.Text("a film's film", b)
		if same := cmp.Equal(a, b); same != (version > numerics.Released) {
			t.Errorf("numerics %d: both spellings in a prediction are the same: %v", version, same)
		}
	}
}

func TestNotesSayWhatIsReadOfTexts(t *testing.T) {
	files := map[string][]byte{
		"neg/1.txt": []byte("这部电影太无聊了，我不喜欢"),
		"neg/2.txt": []byte(" \n"),
		"pos/1.txt": []byte("这部电影非常好看，我很喜欢"),
	}
	spec := newTextFolder()
	spec.Path, spec.MaxLen = writeTree(t, files), 1
	env := Env{CacheDir: t.TempDir()}
	notes := func() (all string) {
		train, _ := opened(t, &spec, env)
		for _, n := range Notes(train) {
			all += n.Text + "\n"
		}
		return all
	}
	for _, want := range []string{"4 words in 3 training texts", "training texts with more than 1 words: 2", "training texts without any words: 1", "char_level: true"} {
		if got := notes(); !strings.Contains(got, want) {
			t.Errorf("notes are %q, want %q", got, want)
		}
	}
	const hint = "reduce maxlen to speed up training"
	for length, want := range map[int]bool{2: false, 3: true} {
		spec.MaxLen = length
		if got := notes(); strings.Contains(got, "the longest training text has 2 words; "+hint) != want {
			t.Errorf("with maxlen %d the notes are %q", length, got)
		}
	}
	spec.CharLevel, spec.MaxLen = true, 0
	if got := notes(); strings.Contains(got, "char_level") || strings.Contains(got, hint) || !strings.Contains(got, "characters in 3 training texts, 20 in the vocabulary") {
		t.Errorf("with char_level the notes are %q", got)
	}
}

// TestTextsInAnyEncodingAreRead has short texts that only together tell which encoding of Windows they are in.
func TestTextsInAnyEncodingAreRead(t *testing.T) {
	texts := []string{"příliš žluťoučký kůň", "ódy", "úpěl ďábelské ódy", "kůň příliš úpěl"}
	encoded := func(name string, i int) []byte {
		e, err := charset.Lookup(name)
		if err != nil {
			t.Fatal(err)
		}
		b, err := e.NewEncoder().Bytes([]byte(texts[i]))
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	open := func(encoding string, names ...string) (Dataset, error) {
		spec := newTextFolder()
		spec.Encoding, spec.Path = encoding, writeTree(t, map[string][]byte{
			"neg/1.txt": encoded(names[0], 0), "neg/2.txt": encoded(names[1], 1),
			"pos/1.txt": encoded(names[2], 2), "pos/2.txt": encoded(names[3], 3),
		})
		train, _, err := Open(t.Context(), &spec, Env{CacheDir: t.TempDir()})
		if err == nil {
			t.Cleanup(func() { _ = Close(train) })
		}
		return train, err
	}
	want, err := open("", "utf-8", "utf-8", "utf-8", "utf-8")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ encoding, files, note string }{
		{"", "windows-1250 windows-1250 windows-1250 windows-1250", "4 in windows-1250"},
		{"", "utf-8 windows-1250 utf-16 windows-1250", "1 in utf-16le, 2 in windows-1250"},
		{"cp852", "cp852 cp852 utf-8 cp852", "3 in cp852"},
	} {
		d, err := open(c.encoding, strings.Fields(c.files)...)
		if err != nil {
			t.Errorf("%s: %v", c.files, err)
			continue
		}
		if d.Fingerprint() != want.Fingerprint() || !cmp.Equal(d.Info().Preprocess.Text.Words, want.Info().Preprocess.Text.Words) {
			t.Errorf("%s: other samples: words %q", c.files, d.Info().Preprocess.Text.Words)
		}
		if notes := Notes(d); !strings.Contains(notes[0].Text, c.note) {
			t.Errorf("%s: notes are %v, want %s", c.files, notes, c.note)
		}
		m, x, y := PreprocessingOf(d.Info()), make([]float32, 3), make([]float32, 3)
		last := strings.Fields(c.files)[3]
		if err := m.TextFile(encoded(last, 1), x); err != nil {
			t.Error(err)
		}
		if m.Text(texts[1], y); !cmp.Equal(x, y) {
			t.Errorf("%s: a prediction reads %q", c.files, m.Words(x))
		}
	}
	if _, err := open("", "cp852", "cp852", "cp852", "cp852"); err == nil || !strings.Contains(err.Error(), "encoding: 4 files are not UTF-8, such as ") {
		t.Errorf("a DOS code page: %v", err)
	}
	if _, err := open("", "utf-8", "utf-8", "utf-8", "cp852"); err == nil || !strings.Contains(err.Error(), "encoding: pos/2.txt is not UTF-8, and ") {
		t.Errorf("one file in a DOS code page: %v", err)
	}
}
