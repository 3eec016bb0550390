// Package unicode15 treats text as Unicode 15 does, whichever version Go and x/text have.
//
// The samples of a stored run and the vocabulary of a stored model depend on these functions. So a character that
// Unicode has assigned later has no class, no lower case and no other normalization form here.
package unicode15

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// firstUnassigned is the lowest code point without a character.
const firstUnassigned = 0x378

var assigned = rangetable.Assigned("15.0.0")

func isNewer(r rune) bool { return r >= firstUnassigned && !unicode.Is(assigned, r) }

// In reports whether a character is in one of the classes.
func In(r rune, classes ...*unicode.RangeTable) bool { return unicode.In(r, classes...) && !isNewer(r) }

// Lower returns a text in lower case, as [strings.ToLower] does.
func Lower(s string) string { return apply(strings.ToLower, s) }

// LowerRune returns the lower case of a character.
func LowerRune(r rune) rune {
	if isNewer(r) {
		return r
	}
	return unicode.ToLower(r)
}

// FoldRune returns one character for all cases of a letter.
func FoldRune(r rune) rune {
	if isNewer(r) {
		return r
	}
	return unicode.ToLower(unicode.ToUpper(r))
}

// NFC returns a text in that normalization form.
func NFC(s string) string { return apply(norm.NFC.String, s) }

// NFKC returns a text in that normalization form.
func NFKC(s string) string { return apply(norm.NFKC.String, s) }

// apply converts the parts of a text between its newer characters, and keeps those.
func apply(convert func(string) string, s string) string {
	var done strings.Builder
	for {
		at := strings.IndexFunc(s, isNewer)
		if at < 0 {
			return done.String() + convert(s)
		}
		_, size := utf8.DecodeRuneInString(s[at:])
		done.WriteString(convert(s[:at]))
		done.WriteString(s[at : at+size])
		s = s[at+size:]
	}
}
