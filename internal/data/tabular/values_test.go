package tabular

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// The oracle sorts the rows, as released versions did. The sign of a zero is part of the stored preprocessing.
func TestTheMedianOfCountedValuesIsThatOfTheSortedRows(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		fields := rapid.SliceOfN(rapid.SampledFrom([]string{"-2", "-0.0", "0", "0.5", "7"}), 0, 40).Draw(r, "fields")
		fields = append(fields, "-3", "9")
		var values []float64
		for _, field := range fields {
			v, err := strconv.ParseFloat(field, 64)
			if err != nil {
				r.Fatal(err)
			}
			values = append(values, v)
		}
		slices.Sort(values)
		want := values[(len(values)-1)/2]/2 + values[len(values)/2]/2
		transform, err := fitColumn(t, strings.Join(fields, " "), Options{Missing: "median"})
		if err != nil {
			r.Fatal(err)
		}
		for _, got := range []float64{*transform.Columns[0].Read.Fill, transform.Columns[0].Seen.Median} {
			if math.Float64bits(got) != math.Float64bits(want) {
				r.Errorf("got %v, want %v", got, want)
			}
		}
	})
}
