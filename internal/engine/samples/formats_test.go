package samples

import (
	"bufio"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func TestAllLineEndingsAreAccepted(t *testing.T) {
	for _, end := range []string{"\n", "\r\n", "\r"} {
		for _, last := range []string{"", end} {
			text := strings.Join([]string{"one", "", "two"}, end) + last
			s := bufio.NewScanner(iotest.OneByteReader(strings.NewReader(text)))
			s.Split(anyLine)
			var got []string
			for s.Scan() {
				got = append(got, s.Text())
			}
			if !slices.Equal(got, []string{"one", "", "two"}) || s.Err() != nil {
				t.Errorf("%q: got %q, %v", text, got, s.Err())
			}
		}
	}
}
