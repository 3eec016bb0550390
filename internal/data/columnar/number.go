package columnar

import (
	"bytes"
	"math"
	"strconv"
)

// A column of numbers stands for the text that AppendFloat gives for each as a float64. Parsing that text gives the
// number again, so a reader may use either. The numbers are finite, except that NaN stands for an empty field.

// MaxNumberBytes is the maximum length of the text of a number.
const MaxNumberBytes = 40

// AppendFloat appends the shortest text that identifies a float of 32 or 64 bits, or nothing for NaN.
func AppendFloat(b []byte, v float64, bits int) []byte {
	if math.IsNaN(v) {
		return b
	}
	if bits == 64 && v != 0 && math.Abs(v) <= MaxInteger && v == math.Trunc(v) { // fast path
		return strconv.AppendInt(b, int64(v), 10)
	}
	at := len(b)
	b = strconv.AppendFloat(b, v, 'f', -1, bits)
	if len(b)-at > MaxNumberBytes {
		b = strconv.AppendFloat(b[:at], v, 'g', -1, bits)
	}
	return MarkDecimals(b, at)
}

// MaxInteger is the magnitude up to which an integer has the same text as its float64.
const MaxInteger = 1 << 53

// MarkDecimals appends a zero if the number b[at:] has three decimals, since 1.234 could also be parsed as 1234.
func MarkDecimals(b []byte, at int) []byte {
	if i := bytes.IndexByte(b[at:], '.'); i >= 0 && len(b)-at-i == 4 {
		b = append(b, '0')
	}
	return b
}
