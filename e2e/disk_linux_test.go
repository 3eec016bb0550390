package e2e

import (
	"io/fs"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// Training continues when the disk of the checkpoints is full, and no checkpoint is half written.
func TestTrainingContinuesOnAFullDisk(t *testing.T) {
	inParallel(t)
	disk := filepath.Join(t.TempDir(), "disk")
	unmount, err := rig.MountDisk(disk, 2<<20) // too small for three checkpoints of 860 KB
	if err != nil {
		t.Skip("no small disk on this machine: ", err)
	}
	cleanUp(t, unmount)
	f := newRun(t, small())
	p := f.start("alone", rig.Node{Flags: []string{"--checkpoints", disk}})
	if e := p.event("checkpoint failed"); !strings.Contains(e.Text, "no space left") {
		t.Errorf("the error is reported as %q", e.Text)
	}
	p.exit()
	if r := p.Output().Result; r == nil || r.ModelSHA256 != f.want.Model || !r.Finished {
		t.Errorf("the result is %+v, want %+v", r, f.want)
	}
	files := map[string]int{} // by checkpoint
	check(t, filepath.WalkDir(disk, func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.HasPrefix(d.Name(), ".") {
			t.Errorf("%s was not deleted", path)
		}
		if inCheckpoint, _ := filepath.Match(disk+"/*/*/*", path); inCheckpoint {
			files[filepath.Dir(path)]++
		}
		return err
	}))
	for dir, n := range files {
		if n != 5 {
			t.Errorf("%s has %d files, want 5", dir, n)
		}
	}
}
