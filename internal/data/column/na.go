package column

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// Marks lists additional missing-value markers of a column, such as -999 and unknown.
type Marks []string

// Has reports whether a trimmed field is one of the markers. Numbers match by value (-999.0), and text ignores case. comma
// selects a decimal comma.
func (m Marks) Has(b []byte, comma bool) bool {
	if len(m) == 0 || len(b) == 0 {
		return false
	}
	if slices.Contains(m, string(b)) {
		return true
	}
	if n, ok := Parse(b); ok {
		return n.Unit == "" && slices.ContainsFunc(m, func(mark string) bool {
			v, ok := Parse([]byte(mark))
			return ok && v.Unit == "" && v.Value(false) == n.Value(comma)
		})
	}
	if len(b) > maxName {
		return false
	}
	return slices.ContainsFunc(m, func(mark string) bool {
		if mark == "" || b[0]|mark[0] < utf8.RuneSelf && b[0]|0x20 != mark[0]|0x20 { // fast path: Fold is slow
			return false
		}
		return Fold(mark) == Fold(string(b))
	})
}

// probablyMissing lists, in folded form, words that often but not always mean a missing value.
var probablyMissing = strings.Fields("unknown missing undefined unspecified unbekannt fehlt inconnu inconnue desconocido desconhecido sconosciuto nd nr nk n.r n.k")

// MayBeMissing reports whether a trimmed field is a word that often means a missing value, but may also be a category.
func MayBeMissing(b []byte) bool {
	return len(b) < 20 && slices.Contains(probablyMissing, Fold(string(b)))
}
