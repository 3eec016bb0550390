package charset

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// sentences are texts as people save them in each encoding.
var sentences = map[string][]string{
	"windows-1252": {
		"Größe;Straße\n12;Königsallee 5\n", "prénom,âge\nZoé,3\nFrançois,40\nHélène,37\n", "año\tseñal\n2020\tsí\n",
		"by,pris\nKøbenhavn,12 €\nÅrhus,15 €\n", "it’s “quoted” – 20 °C\n", "Zoé, Müller, Åse, Núñez, João, Þór, François, Søren, Ødegård, Gonçalves\n",
	},
	"windows-1250": {"Příliš žluťoučký kůň úpěl ďábelské ódy\n", "Zażółć gęślą jaźń\n", "Árvíztűrő tükörfúrógép\n"},
	"windows-1251": {"имя;возраст\nИван;30\nМария;25\n"},
	"windows-1253": {"όνομα;ηλικία\nΓιώργος;30\n"},
	"windows-1254": {"şehir,nüfus\nİstanbul,15\nDiyarbakır,1\nMuğla,1\n"},
	"utf-16le":     {"a,b\n1,2\n", "имя;возраст\nИван;30\n"},
	"utf-16be":     {"a,b\n1,2\n", "naïve – 日本語 のテキスト\n"},
	"utf-8":        {"plain\n", "日本語\n", "Größe\n"},
}

func TestEncodingsAreDetected(t *testing.T) {
	for name, texts := range sentences {
		for _, text := range texts {
			e, err := Lookup(name)
			if err != nil {
				t.Fatal(err)
			}
			b, err := e.NewEncoder().Bytes([]byte(text))
			if err != nil {
				t.Fatalf("%s: %q: %v", name, text, err)
			}
			got, used, err := Decode(b, "")
			if err != nil || used != name || string(got) != text {
				t.Errorf("%q in %s is read as %q in %s, %v", text, name, got, used, err)
			}
		}
	}
}

func TestMarksAreRemoved(t *testing.T) {
	for text, want := range map[string]string{
		"\xef\xbb\xbfaé": "utf-8", "\xff\xfea\x00\xe9\x00": "utf-16le", "\xfe\xff\x00a\x00\xe9": "utf-16be",
		"\xff\xfe\x00\x00a\x00\x00\x00\xe9\x00\x00\x00": "utf-32le",
	} {
		if got, used, err := Decode([]byte(text), ""); string(got) != "aé" || used != want || err != nil {
			t.Errorf("%q is read as %q in %s, %v", text, got, used, err)
		}
	}
}

func TestAnUndetectableEncodingIsAnError(t *testing.T) {
	for _, c := range []struct{ text, name, want string }{
		{"M\x84dchen, Stra\xe1e, K\x94ln\n", "", "encoding"},     // DOS
		{"\x93\xfa\x96{\x8c\xea\x82\xcc\x83e\n", "", "encoding"}, // Shift-JIS
		{"a\x00\x01\x02\xff\x00\x00\x07\x08", "", "binary file"},
		{"a text with a zero\x00in it", "", "not a text"},
		{"ab\x00c", "", "not a text"},
		{"Größe ist größer als Gr\xf6\xdfe, für Mädchen", "", "not UTF-8"},
		{"a\xff", "utf-8", "offset 1: byte 0xff"},
		{"a", "klingon", `unknown encoding "klingon"`},
	} {
		if got, used, err := Decode([]byte(c.text), c.name); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q is read as %q in %s, %v, want an error with %q", c.text, got, used, err, c.want)
		}
	}
}

func TestEncodingAliasesAreKnown(t *testing.T) {
	for _, name := range []string{"utf-8-sig", "UTF_16", "latin1", "Latin-1", "cp1252", "ISO-8859-15", "Shift_JIS", "cp850", "cp437", "mac_roman", "gbk", "euc-kr", "big5", "koi8-r", "cp1250"} {
		if _, err := Lookup(name); err != nil {
			t.Error(err)
		}
	}
}

func TestDecodedTextIsWhatWasEncoded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := strings.Map(func(r rune) rune {
			if r == 0 || r == '\ufeff' || r == '\ufffd' {
				return 'x'
			}
			return r
		}, strings.ToValidUTF8(rapid.String().Draw(t, "text"), ""))
		for _, name := range []string{"utf-8", "utf-16", "utf-16be", "utf-32le"} {
			e, err := Lookup(name)
			if err != nil {
				t.Fatal(err)
			}
			b, err := e.NewEncoder().Bytes([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			if got, _, err := Decode(b, name); err != nil || string(got) != text {
				t.Fatalf("%q in %s is read as %q, %v", text, name, got, err)
			}
		}
	})
}
