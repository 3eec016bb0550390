package tuner

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/files"
)

func TestATrialInheritsNoSymbolicLink(t *testing.T) {
	t.Parallel()
	from, to := t.TempDir(), filepath.Join(t.TempDir(), "base")
	link := filepath.Join(from, "frozen.safetensors")
	if err := os.Symlink(filepath.Join("..", "object"), link); err != nil || !files.IsLink(link) {
		t.Skip("no symbolic links: ", err)
	}
	if err := linkDir(from, to); err != nil || files.Exists(to) {
		t.Errorf("the trial has a base whose link leads elsewhere, or an error: %v", err)
	}
}
