package column

import (
	"bytes"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// CanonicalID returns the text by which a field identifies something, such as a user. It is a part of the field:
// without surrounding whitespace and, for digits with a decimal point, without trailing zeros. So 17 and 17.0 are one
// ID. No field is converted to a number, so 007, 377e5019 and integers above 2^53 keep all their characters.
func CanonicalID(field []byte) []byte {
	b := Trim(field)
	if n := len(b); n == 0 || b[n-1] != '0' && b[n-1] != '.' { // fast path
		return b
	}
	whole, fraction, found := bytes.Cut(b, []byte{'.'})
	if !found || !isInteger(whole) || len(fraction) > 0 && !isDigits(fraction) {
		return b
	}
	return bytes.TrimSuffix(bytes.TrimRight(b, "0"), []byte{'.'})
}

// HashID returns the XXH64 hash, with seed 0, of NAME=ID, where ID is the [CanonicalID] of a field.
func HashID(name string, field []byte) uint64 {
	var short [96]byte
	return xxhash.Sum64(append(append(append(short[:0], name...), '='), CanonicalID(field)...))
}

// isInteger reports whether b consists of digits, after an optional minus sign.
func isInteger(b []byte) bool { return isDigits(bytes.TrimPrefix(b, []byte{'-'})) }

// isDigits reports whether b consists of at least one digit.
func isDigits(b []byte) bool {
	for _, c := range b {
		if c-'0' > 9 {
			return false
		}
	}
	return len(b) > 0
}

// maxCode is the maximum length of a code in bytes, which is that of a SHA-256 hash in hexadecimal.
const maxCode = 64

// identities describes the fields of a column as IDs.
type identities struct {
	distinct    distinctCounter
	nonIntegers bool // some ID is not an integer
	nonCodes    bool // some ID is not a code; see Survey.AllCodes
}

// add adds a trimmed field that is not empty.
func (s *identities) add(b []byte) {
	id := CanonicalID(b)
	s.distinct.add(xxhash.Sum64(id))
	if s.nonCodes {
		return
	}
	integer, fraction := formOf(id)
	nested := id[0] == '[' || bytes.HasPrefix(id, []byte(`{"`))
	code := len(id) <= maxCode && !fraction && !nested && !slices.Contains(id, ' ')
	if known := code && (integer || s.nonIntegers); !known && !IsMissing(id) {
		s.nonIntegers, s.nonCodes = true, !code
	}
}

// formOf reports whether an ID is an integer, or digits with a decimal point.
func formOf(id []byte) (integer, fraction bool) {
	first := 0
	if id[0] == '-' {
		first = 1
	}
	end := digitsEnd(id, first)
	return end > first && end == len(id), end > first && end < len(id) && id[end] == '.' && isDigits(id[end+1:])
}

func (s *identities) merge(o *identities) {
	s.distinct.merge(&o.distinct)
	s.nonIntegers = s.nonIntegers || o.nonIntegers
	s.nonCodes = s.nonCodes || o.nonCodes
}

// Distinct returns the number of different values of [CanonicalID] among the fields that are not empty. It is exact up
// to 512. Larger numbers are estimates with a standard error of about 2 %.
func (s *Survey) Distinct() int { return min(s.ids.distinct.count(), s.Rows-s.Blank.N) }

// AllIntegers reports whether every field is missing or an integer in plain digits, such as 17, -3, 007 or 17.0.
func (s *Survey) AllIntegers() bool { return !s.ids.nonIntegers }

// AllCodes reports whether every field is missing or a code: an integer, or a text of at most 64 bytes that has no
// space and is no decimal fraction, list or object, such as 377e5019, N14228 or a UUID.
func (s *Survey) AllCodes() bool { return !s.ids.nonCodes }
