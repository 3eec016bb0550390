package column

import (
	"math"
	"strconv"
)

// This file parses the most frequent fields that parseSimple leaves over, without allocating: codes and the floats that
// programs write. Its results are those of parseFormatted.

// isLetter reports whether c is an ASCII letter.
func isLetter(c byte) bool { return (c|0x20)-'a' < 26 }

// digitsEnd returns the index of the first byte from at on that is not a digit.
func digitsEnd(b []byte, at int) int {
	for at < len(b) && b[at]-'0' <= 9 {
		at++
	}
	return at
}

// isPlainCode reports whether b consists of ASCII letters and digits, and is certainly no number. Most hexadecimal
// codes are such.
func isPlainCode(b []byte) bool {
	for _, c := range b {
		if c-'0' > 9 && !isLetter(c) {
			return false
		}
	}
	at := digitsEnd(b, 0)
	if at == 0 { // a currency has three letters
		return len(b) < 4 || !isLetter(b[1]) || !isLetter(b[2]) || !isCurrency(b[:3])
	}
	if at+1 < len(b) && b[at]|0x20 == 'e' && !isLetter(b[at+1]) {
		at = digitsEnd(b, at+1)
	}
	for at < len(b) && isLetter(b[at]) {
		at++
	}
	return at < len(b) && (at < len(b)-1 || b[at] != '2' && b[at] != '3') // a unit may end like m2
}

func isCurrency(letters []byte) bool {
	lower := [3]byte{letters[0] | 0x20, letters[1] | 0x20, letters[2] | 0x20}
	for _, c := range currencies {
		if c == string(lower[:]) {
			return true
		}
	}
	return false
}

// parseLong parses an optional minus sign, digits, and a fraction or an exponent or both or neither.
func parseLong(b []byte) (n Numeral, ok bool) {
	first := 0
	if len(b) > 0 && b[0] == '-' {
		first = 1
	}
	end := digitsEnd(b, first)
	if end == first {
		return n, false
	}
	if point := end; end < len(b) && b[end] == '.' {
		n.Mark, end = Point, digitsEnd(b, end+1)
		if end-point == 4 { // may be a group of thousands
			return n, false
		}
	}
	if end < len(b) && b[end]|0x20 == 'e' {
		digits := end + 1
		if digits < len(b) && (b[digits] == '-' || b[digits] == '+') {
			digits++
		}
		if end = digitsEnd(b, digits); end == digits {
			return n, false
		}
	}
	if end < len(b) {
		return n, false
	}
	v, err := strconv.ParseFloat(string(b), 64)
	n.decimal = v
	return n, err == nil && !math.IsInf(v, 0)
}

// mayBeFloat reports false for most codes and words that [strconv.ParseFloat] rejects, and true for all that it
// accepts.
func mayBeFloat(b []byte) bool {
	for _, c := range b {
		if isLetter(c) && c|0x20 != 'e' {
			return c|0x20 == 'i' || c|0x20 == 'n' || c|0x20 == 'x' // inf, nan, 0x1p3
		}
	}
	return true
}
