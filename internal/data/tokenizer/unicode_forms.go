package tokenizer

import (
	"bytes"
	"cmp"
	"slices"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// appendForm appends text in a Unicode normalization form. Characters newer than Hugging Face's tables are left unchanged, and
// nothing is reordered across them.
func appendForm(dst, text []byte, form norm.Form) []byte {
	from := 0
	for i := 0; i < len(text); {
		if text[i] < utf8.RuneSelf {
			i++
			continue
		}
		r, n := utf8.DecodeRune(text[i:])
		if is(r, unknown) {
			dst = append(append(dst, known(text[from:i], form)...), text[i:i+n]...)
			from = i + n
		}
		i += n
	}
	return append(dst, known(text[from:], form)...)
}

// joiner is U+034F. Package norm inserts it after 30 combining marks on one character; Hugging Face does not.
var joiner = []byte("\u034f")

// known normalizes a text that has no unknown characters.
func known(text []byte, form norm.Form) []byte {
	if b := form.Bytes(text); bytes.Count(b, joiner) == bytes.Count(text, joiner) {
		return b
	}
	compose := true
	switch form {
	case norm.NFC:
		form = norm.NFD
	case norm.NFKC:
		form = norm.NFKD
	default:
		compose = false
	}
	var all []classed
	for _, r := range string(text) {
		for _, d := range form.String(string(r)) {
			all = append(all, classed{d, norm.NFD.PropertiesString(string(d)).CCC()})
		}
	}
	for i := 0; i < len(all); i++ {
		end := i
		for end < len(all) && all[end].class != 0 {
			end++
		}
		slices.SortStableFunc(all[i:end], func(a, b classed) int { return cmp.Compare(a.class, b.class) })
		i = end
	}
	if compose {
		all = composed(all)
	}
	var out []byte
	for _, c := range all {
		out = utf8.AppendRune(out, c.r)
	}
	return out
}

// classed is a character and its combining class, 0 for those that aren't marks.
type classed struct {
	r     rune
	class uint8
}

// composed joins characters and their marks where Unicode has a character for both (Annex 15).
func composed(all []classed) []classed {
	out, start, last := all[:0], -1, uint8(0) // start is the character that marks belong to, last the class of the mark before
	for _, c := range all {
		if start >= 0 && (last < c.class || last == 0) {
			both := []rune(norm.NFC.String(string([]rune{out[start].r, c.r})))
			if len(both) == 1 {
				out[start].r = both[0]
				continue
			}
		}
		if last = c.class; last == 0 {
			start = len(out)
		}
		out = append(out, c)
	}
	return out
}
