package text

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/format/unicode15"
)

// NFC is the value of Options.Unicode for normalized texts.
const NFC = "NFC"

// normalizeForm returns the canonical spelling of a text: Unicode NFC, with ASCII quotation marks, dashes, dots and spaces, without
// invisible characters, and with ordinary letters in place of presentation forms.
//
// Full NFKC would also turn x² into x2, ½ into three tokens and ① into 1. Unicode Annex 15 advises against it where meaning
// matters, and neither Keras nor scikit-learn applies it by default. However, text from PDF files and East Asian keyboards
// contains ligatures (ﬁ) and full-width letters, and a word must get the same id however it was typed. Keras' filters cover only
// ASCII punctuation, whereas phones and word processors produce “ ” ’ and –.
func normalizeForm(s string) string {
	if plain(s) {
		return s
	}
	s = strings.Map(fold, s)
	if strings.ContainsFunc(s, isForm) {
		var b strings.Builder
		for _, r := range s {
			if isForm(r) {
				b.WriteString(unicode15.NFKC(string(r)))
			} else {
				b.WriteRune(r)
			}
		}
		s = b.String()
	}
	return unicode15.NFC(s)
}

// isForm reports whether a character is a presentation form of one or more ordinary characters.
func isForm(r rune) bool {
	return r == '…' ||
		r >= 0xfb00 && r <= 0xffef || // ligatures, presentation forms of Arabic and Hebrew, full and half width
		r >= 0x1d400 && r <= 0x1d7ff // bold, italic and other letters of mathematics, which people use as fonts
}

// plain reports whether Normalize leaves a text as it is.
func plain(s string) bool {
	for i := range len(s) {
		if b := s[i]; b >= utf8.RuneSelf || b < ' ' && b != '\n' && b != '\t' {
			return false
		}
	}
	return true
}

// fold maps a character to its ASCII equivalent, if it has one.
func fold(r rune) rune {
	switch r {
	case '‘', '’', '‚', '‛', '′', 'ʼ', '´':
		return '\''
	case '“', '”', '„', '‟', '″', '«', '»', '‹', '›':
		return '"'
	case '‐', '‑', '‒', '–', '—', '―', '−':
		return '-'
	case '\u200b': // zero width space, a place between words
		return ' '
	case '\r', '\u0085', '\u2028', '\u2029':
		return '\n'
	case '\n', '\t', '\u200c', '\u200d': // the last two distinguish words of Persian and Hindi, and join emoji
		return r
	}
	switch {
	case unicode.IsSpace(r):
		return ' '
	case unicode15.In(r, unicode.Cf, unicode.Variation_Selector): // soft hyphens, marks of direction and order
		return -1
	}
	return r
}
