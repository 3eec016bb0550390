package nested

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzAppend checks that any value has as many parts as its shape.
func FuzzAppend(f *testing.F) {
	for _, value := range []string{"[1, 2, 3]", "[1 2 3]", "(3,[0,2],[1.5,2])", `{"size": 3, "values": [1, 2, 3]}`} {
		f.Add([]byte(value))
	}
	fuzz.Run(f, func(t *testing.T, value []byte) {
		shape := &Shape{Len: 3}
		if parts := shape.Append(nil, value); len(parts) != shape.Width() {
			t.Errorf("%q has the parts %q", value, parts)
		}
	})
}
