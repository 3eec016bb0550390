package tokenizer

import "unicode/utf8"

// byteLevel maps each byte to a printable character, as GPT-2 does, so that a vocabulary of strings can cover all bytes. It
// serves as a pre-tokenizer, a decoder, and a post-processor that leaves the ids unchanged.
type byteLevel struct {
	kind
	AddPrefixSpace bool `json:"add_prefix_space"`
	TrimOffsets    bool `json:"trim_offsets"` // no id depends on it
	Regex          bool `json:"use_regex"`    // whether texts are split by the pattern of GPT-2
}

// byteRunes maps bytes to characters: printable Latin-1 maps to itself, and other bytes to 0x100 and up.
var byteRunes = func() (runes [256]rune) {
	next := rune(256)
	for b := range runes {
		if b > ' ' && b < 0x7f || b > 0xa0 && b != 0xad {
			runes[b] = rune(b)
		} else {
			runes[b] = next
			next++
		}
	}
	return runes
}()

// runeBytes has the byte of each character of byteRunes, and -1 for others.
var runeBytes = func() (bytes [0x180]int16) {
	for r := range bytes {
		bytes[r] = -1
	}
	for b, r := range byteRunes {
		bytes[r] = int16(b)
	}
	return bytes
}()

// appendBytesAsRunes appends the characters of all bytes of text.
func appendBytesAsRunes(dst, text []byte) []byte {
	for _, b := range text {
		dst = utf8.AppendRune(dst, byteRunes[b])
	}
	return dst
}

// appendRunesAsBytes undoes appendBytesAsRunes. A token that contains any other character is appended unchanged.
func appendRunesAsBytes(dst []byte, token string) []byte {
	from := len(dst)
	for _, r := range token {
		if int(r) >= len(runeBytes) || runeBytes[r] < 0 {
			return append(dst[:from], token...)
		}
		dst = append(dst, byte(runeBytes[r]))
	}
	return dst
}

// split doesn't write the bytes as characters. That is a stage of its own, bytesToRunes.
func (b *byteLevel) split(s *stage, text []byte, first bool) {
	if b.AddPrefixSpace && text[0] != ' ' {
		s.buf = append(append(s.buf[:0], ' '), text...)
		text = s.buf
	}
	if !b.Regex {
		s.next(text, first)
		return
	}
	for from := 0; from < len(text); {
		end := gpt2Word(text, from)
		s.next(text[from:end], first && from == 0)
		from = end
	}
}

// bytesToRunes is the second stage of byteLevel.
type bytesToRunes struct{}

func (*bytesToRunes) split(s *stage, text []byte, first bool) {
	s.buf = appendBytesAsRunes(s.buf[:0], text)
	s.next(s.buf, first)
}

func (*byteLevel) around() (before, after []int32) { return nil, nil }

func (*byteLevel) decode(tokens []string) []string {
	var text []byte
	for _, t := range tokens {
		text = appendRunesAsBytes(text, t)
	}
	return []string{string(cleanUTF8(nil, text))}
}

// byteLevelNormalizer writes bytes as characters before the text is split.
type byteLevelNormalizer struct{ kind }

func (*byteLevelNormalizer) normalize(dst, text []byte) []byte { return appendBytesAsRunes(dst, text) }
