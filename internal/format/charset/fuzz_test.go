package charset

import (
	"testing"
	"unicode/utf8"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

func FuzzDecode(f *testing.F) {
	for _, text := range []string{"caf\xe9", "\xff\xfea\x00", "\x00\x00\xfe\xff\x00\x00\x00a", "\x93\xfa\x96\x7b"} {
		f.Add([]byte(text))
	}
	fuzz.Run(f, func(t *testing.T, file []byte) {
		if text, used, err := Decode(file, ""); err == nil && used != UTF8 && !utf8.Valid(text) {
			t.Errorf("%q in %s becomes %q", file, used, text)
		}
	})
}
