package checkpoint_test

import (
	"errors"
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
)

// scan opens a file of a checkpoint in another process, as a virus scanner does.
func scan(t *testing.T, d *memfs.Disk, path string) io.Closer {
	t.Helper()
	r, _, err := d.Process().Open(filepath.Join(path, checkpoint.ManifestName))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestACheckpointThatAnotherProcessHasOpenIsPrunedLater(t *testing.T) {
	d := diskWith(t, 1, 2, 3)
	s, scanner := open(t, d.Process()), scan(t, d, pathOf(snapshot(1)))
	for _, want := range []uint64{2, 1} {
		removed, err := s.Prune(fingerprint('T'), 3, 1)
		if err = errors.Join(err, scanner.Close()); err != nil || !slices.Equal(removed, []string{pathOf(snapshot(want))}) {
			t.Errorf("removed %v (%v), want version %d", removed, err, want)
		}
	}
}

func TestSaveOutlastsAScanOfItsFiles(t *testing.T) {
	d := newDisk()
	p := d.Process()
	var scanner io.Closer
	p.Before = func(op memfs.Op) error {
		if op.Name == "rename" && scanner != nil {
			return scanner.Close()
		} else if op.Name == "rename" {
			scanner = scan(t, d, op.Path)
		}
		return nil
	}
	save(t, open(t, p), snapshot(1))
	if got, _ := latest(t, d); got != 1 || scanner == nil {
		t.Errorf("the latest is %d, the scanner %v", got, scanner)
	}
}

func TestSweepLeavesAnOpenLeftoverForLater(t *testing.T) {
	d := diskWith(t, 1)
	p, path := d.Process(), pathOf(snapshot(1))
	dead := filepath.Join(filepath.Dir(path), ".dead-1")
	if err := p.Rename(path, dead); err != nil {
		t.Fatal(err)
	}
	scanner := scan(t, d, dead)
	for _, want := range []int{1, 0} {
		if err := errors.Join(open(t, p).Sweep(), scanner.Close()); err != nil || len(leftovers(d)) != want {
			t.Errorf("%v are left (%v), want %d", leftovers(d), err, want)
		}
	}
}

func TestBusyCheckpointsThatPileUpAreReported(t *testing.T) {
	d := diskWith(t, 1, 2, 3, 4, 5, 6)
	for version := range uint64(5) {
		defer scan(t, d, pathOf(snapshot(version+1))).Close()
	}
	if removed, err := open(t, d.Process()).Prune(fingerprint('T'), 6, 1); err == nil {
		t.Errorf("no error, and removed %v", removed)
	}
}
