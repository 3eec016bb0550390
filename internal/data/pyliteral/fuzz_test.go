package pyliteral

import (
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func FuzzToJSON(f *testing.F) {
	f.Add(`[{'a': (1, -2.5e3), "b": None}, True, 'it\'s \x41\u00e9']`)
	f.Add(`[array(['a', 'b'], dtype=object)]`)
	fuzz.Run(f, func(t *testing.T, literal string) {
		if out := ToJSON(literal); len(out) > 8*len(literal) {
			t.Errorf("%q becomes %d bytes", literal, len(out))
		}
	})
}
