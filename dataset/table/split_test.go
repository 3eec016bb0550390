package table

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestARowIsSplitAtEverySeparator(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		pieces := rapid.SampledFrom([]string{",", ",", "a", "-", "+", "\xac", "\x00", "0123456789012345678901234567890123456"})
		var row []byte
		for _, piece := range rapid.SliceOf(pieces).Draw(t, "pieces") {
			row = append(row, piece...)
		}
		if got, want := splitAt(',', row, nil), bytes.Split(row, []byte{','}); !slices.EqualFunc(got, want, bytes.Equal) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
