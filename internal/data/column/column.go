// Package column is the low-level type inference and value parsing for table columns behind package dataset; most users don't
// need it. It recognizes numbers in many notations, categories, dates and missing values. It works on bytes and does not depend
// on files or datasets.
//
//	fields ─► Survey, one per chunk of rows ─► Merge ─► column Kind ─► Parse
//
// Counts and sums are exact, so no result depends on how the rows were chunked.
package column

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Trim removes surrounding whitespace from a field, and the ="" wrapper that spreadsheets use to keep a value as text.
func Trim(b []byte) []byte {
	if n := len(b); n > 0 && b[0]-'!' < 0x7f-'!' && b[0] != '=' && b[n-1]-'!' < 0x7f-'!' { // fast path
		return b
	}
	return trim(b)
}

func trim(b []byte) []byte {
	b = trimSpace(b)
	if len(b) > 3 && b[0] == '=' && b[1] == '"' && b[len(b)-1] == '"' && bytes.Count(b, []byte{'"'}) == 2 {
		return trimSpace(b[2 : len(b)-1])
	}
	return b
}

func trimSpace(b []byte) []byte {
	if b = bytes.TrimSpace(b); len(b) > 0 && (b[0] >= utf8.RuneSelf || b[len(b)-1] >= utf8.RuneSelf) {
		return bytes.TrimFunc(b, isSpace)
	}
	return b
}

// isSpace reports whether r is whitespace, including zero-width spaces.
func isSpace(r rune) bool { return unicode.IsSpace(r) || r == '\u200b' || r == '\ufeff' }

// setOf returns the set of the whitespace-separated words and of phrases.
func setOf(words string, phrases ...string) map[string]bool {
	set := map[string]bool{}
	for _, w := range append(strings.Fields(words), phrases...) {
		set[w] = true
	}
	return set
}

// missing holds, in lower case, the missing-value markers of pandas and R, Excel's error values, and common hand-typed markers.
var missing = setOf(`
	na n/a nan -nan null nil none <na> #n/a #na -1.#ind 1.#ind -1.#qnan 1.#qnan \n
	#div/0! #value! #ref! #name? #num! #null! #wert! #bezug! #zahl! #nv #valeur! #nombre!
	#¡div/0! #¡valor! #¡ref! #¿nombre? #¡num! #n/d #div/0 #valor! #nome? #rif!
	? ?? - -- --- – — . .. ... … n.a. k.a. n/d n.d. s/d s.d. nat tbd tba (blank) (leer) (empty) <null> <none> [null]`,
	"", "#n/a n/a", "(null)", "n. a.", "k. a.", "no data", "#no data", "not available", "not applicable", "no aplica", "sin datos")

// longestMark is the length of the longest marker in missing.
const longestMark = 14

// beginsMark says for each byte whether a marker in missing may begin with it.
var beginsMark = func() (set [256]bool) {
	for mark := range missing {
		if mark != "" {
			set[mark[0]], set[strings.ToUpper(mark)[0]] = true, true
		}
	}
	return set
}()

// IsMissing reports whether a trimmed field is a missing-value marker.
func IsMissing(b []byte) bool {
	if len(b) > longestMark || len(b) > 0 && !beginsMark[b[0]] {
		return false
	}
	var low [longestMark]byte
	for i, c := range b {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		low[i] = c
	}
	return missing[string(low[:len(b)])]
}
