package column

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

// The values are those of xxhash.xxh64_intdigest(f"{column}={value}".encode()) in Python.
func TestIDsHaveTheHashesOfPython(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		column string
		fields []string
		want   uint64
	}{
		{"user", []string{"17", "17.0", " 17 ", "17.", "17.000", `="17"`}, 9920543151500521742},
		{"user", []string{"", " "}, 3757619440380321373},
		{"user", []string{"NA"}, 319923213852574071},
		{"item", []string{"17"}, 13332013185157931435},
		{"item", []string{"007"}, 10592471111094384222},
		{"item", []string{"377e5019"}, 12431768906140759919},
		{"item", []string{"9007199254740993", "9007199254740993.0"}, 5484923616047644296},
		{"item", []string{"1.5", "1.5000"}, 2378486159162047787},
		{"item", []string{strings.Repeat("x", 200)}, 13581994573235536803},
		{"städte", []string{"Köln"}, 3759877180287099644},
	} {
		for _, field := range c.fields {
			if got := HashID(c.column, []byte(field)); got != c.want {
				t.Errorf("%s=%q: got %d, want %d", c.column, field, got, c.want)
			}
		}
	}
}

func TestOnlyTheZerosOfAFractionAreRemovedFromAnID(t *testing.T) {
	t.Parallel()
	for field, want := range map[string]string{
		"100": "100", "100.0": "100", "0.0": "0", "-3.0": "-3", "v1.0": "v1.0", "10.0.0.0": "10.0.0.0", "Inc.": "Inc.",
		".0": ".0", "1.0e10": "1.0e10",
	} {
		if got := string(CanonicalID([]byte(field))); got != want {
			t.Errorf("%q: got %q, want %q", field, got, want)
		}
	}
}

func TestDistinctValuesAreCountedInAnyChunks(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 512, 513, 3000, 11_000, 100_000} {
		var whole, merged Survey
		chunks := make([]Survey, 7)
		for row := range 2 * n {
			field := fmt.Appendf(nil, "%x", row%n)
			whole.Add(row, field)
			chunks[row*row%len(chunks)].Add(row, field)
		}
		for i := range chunks {
			merged.Merge(&chunks[i])
		}
		got := whole.Distinct()
		if merged.Distinct() != got || n <= maxListed && got != n || math.Abs(float64(got-n)) > 0.06*float64(n) {
			t.Errorf("%d values: counted %d, and %d in chunks", n, got, merged.Distinct())
		}
	}
}

func TestIntegersAndCodesAreRecognized(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string][2]bool{
		"17|-3|007|17.0||NA":    {true, true},
		"17|377e5019|N14228":    {false, true},
		"17|2.5":                {false, false},
		"Ulm|New York":          {false, false},
		strings.Repeat("a", 65): {false, false},
	} {
		s := surveyOf(strings.Split(fields, "|")...)
		if got := [2]bool{s.AllIntegers(), s.AllCodes()}; got != want {
			t.Errorf("%s: integers and codes are %v, want %v", fields, got, want)
		}
	}
}
