package cachefs

import (
	"os"
	"testing"
)

func TestADirectoryThatCannotBeSyncedIsNoError(t *testing.T) {
	const dir = "/proc" // one on Linux
	d, err := os.Open(dir)
	if err != nil {
		t.Skip(err)
	}
	defer d.Close()
	if d.Sync() == nil {
		t.Skip("this system syncs " + dir)
	}
	if err := SyncDir(dir); err != nil {
		t.Error(err)
	}
	if SyncDir(t.TempDir()+"/missing") == nil {
		t.Error("a missing directory was synced")
	}
}
