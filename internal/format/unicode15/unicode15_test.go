package unicode15

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"unicode"
)

// The digest is that of strings, unicode and norm in Go 1.26, which had Unicode 15.
func TestEachCharacterIsTreatedAsInUnicode15(t *testing.T) {
	t.Parallel()
	const lastWithProperties = 0x3ffff // the higher planes have only tags, variation selectors and private characters
	h := sha256.New()
	for r := range rune(lastWithProperties + 1) {
		s := "A" + string(r) + "\u0323\u0307" + string(r) + string(r)
		isWord, isMark := In(r, unicode.Letter, unicode.Number), In(r, unicode.Mark, unicode.Cf)
		fmt.Fprintln(h, Lower(s), LowerRune(r), FoldRune(r), NFC(s), NFKC(s), isWord, isMark)
	}
	if got, want := fmt.Sprintf("%.8x", h.Sum(nil)), "4e31b04f8d215ded"; got != want {
		t.Errorf("the digest is %s, want %s", got, want)
	}
}
