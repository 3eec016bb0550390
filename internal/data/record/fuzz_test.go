package record

import (
	"bytes"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzDecode checks that an accepted list is encoded as it was.
func FuzzDecode(f *testing.F) {
	f.Add(make([]byte, 48), 2, 0, 0, 1)
	f.Add(make([]byte, 16), 0, 1, 0, 0)
	fuzz.Run(f, func(t *testing.T, content []byte, forms, series, times, starts int) {
		layout := Layout{forms, series, times, starts}
		l, err := Decode(content, layout)
		if err != nil {
			return
		}
		if again, got := Encode(l); got != layout || !bytes.HasPrefix(content, again) {
			t.Errorf("the layout %v becomes %v", layout, got)
		}
	})
}
