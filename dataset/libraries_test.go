package dataset

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/format/charset"
)

// These tests pin the tables that decoding takes from Go and x/text. If an update makes one fail, it may change the
// samples of released runs.

func TestACategoryKeepsTheCharactersThatUnicode15Lacks(t *testing.T) {
	t.Parallel()
	const newer = "\ua7cb\U0001ccd6" // a capital letter and an outlined A, of Unicode 16
	if got := column.Fold("É" + newer); got != "é"+newer {
		t.Errorf("the category is %+q, want %+q", got, "é"+newer)
	}
}

func TestTheTextEncodingsAreThoseOfReleasedRuns(t *testing.T) {
	t.Parallel()
	var pairs []byte // each pair of bytes that does not begin with ASCII, on a line of its own
	for pair := 0x8000; pair <= 0xffff; pair++ {
		pairs = append(pairs, byte(pair>>8), byte(pair), '\n')
	}
	const names = "windows-1250 windows-1251 windows-1252 iso-8859-2 iso-8859-15 koi8-r macintosh cp437 cp850 " +
		"shift_jis euc-jp euc-kr gbk gb18030 big5 utf-16le"
	h := sha256.New()
	for name := range strings.FieldsSeq(names) {
		encoding, err := charset.Lookup(name)
		must(t, err)
		text, err := encoding.NewDecoder().Bytes(pairs)
		must(t, err)
		h.Write(text)
	}
	if got, want := fmt.Sprintf("%.8x", h.Sum(nil)), "4161ed4b8d673203"; got != want {
		t.Errorf("the decoded texts have the digest %s, want %s", got, want)
	}
}
