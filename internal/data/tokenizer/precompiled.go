package tokenizer

import (
	"bytes"
	"encoding/binary"
	"errors"
	"unicode/utf8"
)

// precompiled is SentencePiece's normalizer: a table of strings and their replacements.
type precompiled struct {
	kind
	Map []byte `json:"precompiled_charsmap"`

	units []uint32 // a trie as a double array (Darts-clone)
	texts []byte   // the replacements, each ends with a zero byte
}

func (p *precompiled) check() error {
	if len(p.Map) < 4 {
		return errors.New("precompiled_charsmap: missing")
	}
	size := int64(binary.LittleEndian.Uint32(p.Map))
	rest := p.Map[4:]
	if size%4 != 0 || size == 0 || size > int64(len(rest)) || !utf8.Valid(rest[size:]) {
		return errors.New("precompiled_charsmap: the table is corrupt")
	}
	for i := int64(0); i < size; i += 4 {
		p.units = append(p.units, binary.LittleEndian.Uint32(rest[i:]))
	}
	p.texts = rest[size:]
	return nil
}

// replacement returns the replacement for the shortest prefix of text that is in the table.
func (p *precompiled) replacement(text []byte) ([]byte, bool) {
	offset := func(unit uint32) uint32 { return unit >> 10 << (unit & (1 << 9) >> 6) }
	at := offset(p.units[0])
	for _, b := range text {
		at ^= uint32(b)
		if b == 0 || int(at) >= len(p.units) {
			return nil, false
		}
		unit := p.units[at]
		if unit&(1<<31|0xff) != uint32(b) {
			return nil, false
		}
		at ^= offset(unit)
		if unit>>8&1 == 0 {
			continue
		}
		if int(at) >= len(p.units) {
			return nil, false
		}
		start := int(p.units[at] &^ (1 << 31))
		if start > len(p.texts) {
			return nil, false
		}
		found, _, _ := bytes.Cut(p.texts[start:], []byte{0})
		return found, true
	}
	return nil, false
}

// maxCluster is the length in bytes from which the characters of a grapheme cluster are looked up individually.
const maxCluster = 6

func (p *precompiled) normalize(dst, text []byte) []byte {
	for len(text) > 0 {
		n := cluster(text)
		if n < maxCluster {
			if r, ok := p.replacement(text[:n]); ok { // replaces the whole cluster, even if only a prefix matched
				dst, text = append(dst, r...), text[n:]
				continue
			}
		}
		for end := len(text) - n; len(text) > end; {
			_, size := utf8.DecodeRune(text)
			r, ok := p.replacement(text[:size])
			if !ok {
				r = text[:size]
			}
			dst, text = append(dst, r...), text[size:]
		}
	}
	return dst
}

// cluster returns the length of the grapheme cluster at the start of text: a character and its marks (Unicode Annex 29). It may
// be inaccurate for clusters of maxCluster bytes or more, such as Hangul syllables.
func cluster(text []byte) int {
	r, n := utf8.DecodeRune(text)
	switch {
	case r == '\r' && len(text) > 1 && text[1] == '\n':
		return 2
	case prepends(r):
		if next, size := utf8.DecodeRune(text[n:]); size > 0 && !separates(next) {
			n += size
		}
	case separates(r):
		return n
	}
	for n < len(text) {
		r, size := utf8.DecodeRune(text[n:])
		if !joins(r) {
			break
		}
		n += size
	}
	return n
}

// separates reports whether a character is never in a cluster with others: a control character, or an end of a line.
func separates(r rune) bool {
	private := r >= 0xe000 && r <= 0xf8ff || r >= 0xf0000 // also removed by BERT
	return r < ' ' || r == 0x2028 || r == 0x2029 || is(r, control) && !private && r != utf8.RuneError && !joins(r)
}

// prepends reports whether a character belongs to the one after it, as marks of Arabic numbers do.
func prepends(r rune) bool { return r >= 0x600 && r <= 0x605 || r == 0x6dd || r == 0x70f }

// joins reports whether a character belongs to the one before it.
func joins(r rune) bool {
	return is(r, mark|nonspacing) || r == 0x200c || r == 0x200d || r >= 0x1f3fb && r <= 0x1f3ff || r == 0xff9e || r == 0xff9f || r >= 0xe0020 && r <= 0xe007f
}
