package dataset

import (
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/unicode/norm"

	"github.com/dlnode/dlnode/dataset/text"
	"github.com/dlnode/dlnode/internal/format/charset"
)

// review is the text that the tests write in other forms. ASCII has all of it but é.
const review = "It wasn't a \"good\" film - the actor (and the music) was dull.\nCafé scenes... 3 of 10, John Smith said.\n\nThe story: boring!\n"

// typed are the forms that programs and phones give a text while it is typed or copied.
var typed = map[string]func(string) string{
	"as it is":            func(s string) string { return s },
	"a word processor's":  strings.NewReplacer(" \"", " “", "\"", "”", "'", "’", "...", "…", " - ", " – ").Replace,
	"a German keyboard's": strings.NewReplacer(" \"", " „", "\"", "“", "'", "´").Replace,
	"no last line end":    func(s string) string { return strings.TrimRight(s, "\n") },
	"spaces at line ends": func(s string) string { return strings.ReplaceAll(s, "\n", "  \n") },
	"more empty lines":    func(s string) string { return "\n" + s + "\n \n" },
	"capitals":            strings.ToUpper,
}

// onlyUnicode are forms that the encodings of Windows can't write.
var onlyUnicode = map[string]func(string) string{
	"a Mac's accents":        norm.NFD.String,
	"a web page's spaces":    func(s string) string { return strings.ReplaceAll(s, " ", "\u00a0") },
	"a PDF's ligatures":      strings.NewReplacer("fi", "ﬁ").Replace,
	"full-width punctuation": strings.NewReplacer("(", "（", ")", "）", "!", "！", ", ", "，", ": ", "：").Replace,
	"soft hyphens":           strings.NewReplacer("boring", "bor\u00ading", "music", "mu\u00adsic").Replace,
	"marks of direction":     func(s string) string { return "\u200e" + s + "\u200f" },
	"a page break":           strings.NewReplacer("\n\n", "\f").Replace,
	"Unicode's line ends":    strings.NewReplacer("\n", "\u2028").Replace,
}

// TestOneTextInManyForms writes a text as systems and programs do. The model has to read the same words.
func TestOneTextInManyForms(t *testing.T) {
	o := text.Default()
	o.Unicode = text.NFC
	c := text.NewCounter(o)
	c.Add(review)
	tok, err := c.Tokenizer()
	if err != nil {
		t.Fatal(err)
	}
	m := &Preprocessing{Input: []int{tok.MaxLen}, Preprocess: &Preprocess{Text: tok}}
	want := make([]float32, tok.MaxLen)
	m.Text(review, want)
	forms := 0
	try := func(name, encoding, lineEnd, s string) {
		forms++
		e, err := charset.Lookup(encoding)
		if err != nil {
			t.Fatal(err)
		}
		file, err := e.NewEncoder().Bytes([]byte(strings.ReplaceAll(s, "\n", lineEnd)))
		if err != nil {
			t.Fatalf("%s in %s: %v", name, encoding, err)
		}
		got := make([]float32, tok.MaxLen)
		if err := m.TextFile(file, got); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s in %s, lines end in %q: read as %q, %v", name, encoding, lineEnd, m.Words(got), err)
		}
	}
	for name, form := range typed {
		for _, encoding := range []string{"utf-8", "utf-16", "utf-16be", "windows-1252"} {
			for _, lineEnd := range []string{"\n", "\r\n", "\r"} {
				try(name, encoding, lineEnd, form(review))
			}
		}
	}
	for name, form := range onlyUnicode {
		try(name, "utf-8", "\n", form(review))
		try(name, "utf-16", "\r\n", form(review))
		try(name+", with a mark", "utf-8", "\r\n", "\ufeff"+form(review))
	}
	if forms < 50 {
		t.Errorf("%d forms, want 50", forms)
	}
}
