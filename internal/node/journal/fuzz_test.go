package journal

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzRead takes any bytes for a journal, also for the fast decoder of steps.
func FuzzRead(f *testing.F) {
	f.Add([]byte(`{"t":"open","node":"a"}` + "\n" + `{"t":"step","kind":"update","step":3,"loss":0.5}` + "\n"))
	fuzz.Run(f, func(t *testing.T, content []byte) {
		for line := range bytes.SplitSeq(content, []byte("\n")) {
			if r := new(Record); decodeStep(line, r) && r.T != "step" {
				t.Errorf("%q is a step of the type %q", line, r.T)
			}
		}
		path := filepath.Join(t.TempDir(), "journal")
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
		if file, err := Read(path); file == nil && err == nil {
			t.Error("neither a journal nor an error")
		}
	})
}
