package table

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestARowIsSplitAtEverySeparator(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		pieces := rapid.SampledFrom([]string{",", ",", "a", "-", "+", "\xac", "\x00", strings.Repeat("a", 37)})
		var row []byte
		for _, piece := range rapid.SliceOf(pieces).Draw(t, "pieces") {
			row = append(row, piece...)
		}
		got, want := splitAt(',', row, nil), bytes.Split(row, []byte{','})
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
