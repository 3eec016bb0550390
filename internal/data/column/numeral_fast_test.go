package column

import (
	"math"
	"testing"

	"pgregory.net/rapid"
)

func TestTheFastPathsAgreeWithTheGeneralParser(t *testing.T) {
	t.Parallel()
	fields := rapid.OneOf(
		rapid.StringMatching(`[0-9a-f]{1,9}`),
		rapid.StringMatching(`[0-9]{0,3}(e|E|usd|EUR|m|kg)?[0-9]{0,4}[a-zM]{0,2}[1-4]?[a-e]?`),
		rapid.StringMatching(`-?[0-9]{0,20}(\.[0-9]{0,20})?([eE][-+]?[0-9]{0,3})?`),
		rapid.StringMatching(`-?[0-9]{1,3}\.[0-9]{3}([eE](30)?[0-9])?`))
	rapid.Check(t, func(t *rapid.T) {
		for _, field := range rapid.SliceOfN(fields, 50, 50).Draw(t, "fields") {
			want, isNumber := parseFormatted(field)
			if isNumber && isPlainCode([]byte(field)) {
				t.Fatalf("%q is a number, but is taken for a code", field)
			}
			got, ok := parseLong([]byte(field))
			for _, comma := range []bool{false, true} {
				same := math.Float64bits(got.Value(comma)) == math.Float64bits(want.Value(comma))
				if ok && (!isNumber || !same || got.Mark != want.Mark || got.Unit != want.Unit) {
					t.Fatalf("%q: got %+v, want %+v, %t", field, got, want, isNumber)
				}
			}
		}
	})
}
