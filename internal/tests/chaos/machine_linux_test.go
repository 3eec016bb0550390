package chaos

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

func TestAFullDiskTakesNoFileUntilItIsHealed(t *testing.T) {
	m := machine{disk: filepath.Join(t.TempDir(), "disk")}
	unmount, err := rig.MountDisk(m.disk, diskBytes)
	if err != nil {
		t.Skip(err)
	}
	write := func() error { return os.WriteFile(filepath.Join(m.disk, "file"), []byte("x"), 0o644) }
	heal, err := m.fill()
	if err != nil {
		t.Fatal(errors.Join(err, unmount()))
	}
	if err := write(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("writing to the full disk: %v", err)
	}
	if err := errors.Join(heal(), write(), unmount()); err != nil {
		t.Error(err)
	}
}
