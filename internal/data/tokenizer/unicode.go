package tokenizer

import (
	_ "embed"
	"fmt"
	"strings"
	"sync"
	"unicode/utf8"
)

// property is a bit set of character properties.
type property uint16

// Each property has a letter in unicode.txt. Some differ only for characters newer than one of Hugging Face's tables.
const (
	letter          property = 1 << iota // L: \p{L} in patterns
	number                               // N: \p{N} in patterns
	space                                // s: white space
	word                                 // w: \w
	numeric                              // n: a digit for the Digits pre-tokenizer
	mark                                 // M: what StripAccents removes
	nonspacing                           // m: an accent for BERT
	punctuationMark                      // P
	control                              // C: what BERT removes
	unknown                              // x: newer than Hugging Face's normalization tables
	patternMark                          // K: \p{M} in patterns
	upper                                // has a lower-case character
)

const propertyLetters = "LNswnMmPCxK"

// unicodeTable holds the character properties that Hugging Face uses. Go's own tables follow another Unicode version and change
// between Go releases, whereas token ids must be stable.
//
//go:embed unicode.txt
var unicodeTable string

// characterTable holds the properties of all characters in blocks of 256. Equal blocks are shared.
type characterTable struct {
	blocks [(utf8.MaxRune + 1) >> 8]*[256]property
	lower  map[rune]rune
}

var characters = sync.OnceValue(func() *characterTable {
	t := &characterTable{lower: map[rune]rune{}}
	all := make([]property, utf8.MaxRune+1)
	for line := range strings.Lines(unicodeTable) {
		var first, last, step, difference rune
		var letters string
		if n, _ := fmt.Sscanf(line, "lower %x-%x/%d %d", &first, &last, &step, &difference); n == 4 {
			for r := first; r <= last; r += step {
				all[r] |= upper
				t.lower[r] = r + difference
			}
		} else if n, _ := fmt.Sscanf(line, "%x-%x %s", &first, &last, &letters); n == 3 {
			var p property
			for _, l := range letters {
				p |= 1 << strings.IndexRune(propertyLetters, l)
			}
			for r := first; r <= last; r++ {
				all[r] |= p
			}
		}
	}
	known := map[[256]property]*[256]property{}
	for b := range t.blocks {
		block := [256]property(all[b<<8:])
		if known[block] == nil {
			known[block] = &block
		}
		t.blocks[b] = known[block]
	}
	return t
})

func properties(r rune) property { return characters().blocks[r>>8][r&0xff] }

func is(r rune, p property) bool { return properties(r)&p != 0 }

// find is the [finder] of single characters that have the property p.
func (p property) find(text []byte, from int) (start, end int) {
	if start = run(text, from, 0, p); start == len(text) {
		return -1, -1
	}
	_, n := utf8.DecodeRune(text[start:])
	return start, start + n
}

// appendLower appends text in lower case, character by character.
func appendLower(dst, text []byte) []byte {
	table := characters()
	for i := 0; i < len(text); {
		r, n := utf8.DecodeRune(text[i:])
		switch {
		case table.blocks[r>>8][r&0xff]&upper != 0:
			dst = utf8.AppendRune(dst, table.lower[r])
		case r == 'İ':
			dst = append(dst, "i̇"...)
		default:
			dst = append(dst, text[i:i+n]...)
		}
		i += n
	}
	return dst
}

// cleanUTF8 appends text with each invalid UTF-8 sequence replaced by U+FFFD. As in Python and Rust, the bytes of a truncated
// character count as one sequence.
func cleanUTF8(dst, text []byte) []byte {
	for len(text) > 0 {
		r, n := utf8.DecodeRune(text)
		if r == utf8.RuneError && n == 1 {
			n = brokenPrefix(text)
			dst = utf8.AppendRune(dst, utf8.RuneError)
		} else {
			dst = append(dst, text[:n]...)
		}
		text = text[n:]
	}
	return dst
}

// brokenPrefix returns the length of the invalid sequence at the start of text, at least 1 (Unicode 16.0, table 3-8).
func brokenPrefix(text []byte) int {
	n := 1
	for n < len(text) && !utf8.FullRune(text[:n+1]) { // more bytes could still complete a character
		n++
	}
	return n
}
