package tokenizer

import "unicode/utf8"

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
	low, high, length := byte(0x80), byte(0xbf), 0
	switch b := text[0]; {
	case b >= 0xc2 && b <= 0xdf:
		length = 2
	case b >= 0xe0 && b <= 0xef:
		length = 3
	case b >= 0xf0 && b <= 0xf4:
		length = 4
	}
	switch text[0] {
	case 0xe0:
		low = 0xa0
	case 0xed:
		high = 0x9f
	case 0xf0:
		low = 0x90
	case 0xf4:
		high = 0x8f
	}
	n := 1
	for n < length && n < len(text) && text[n] >= low && text[n] <= high {
		n, low, high = n+1, 0x80, 0xbf
	}
	return n
}
