//go:build unix

package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// killAll kills all running processes.
func (f *fleet) killAll() {
	f.t.Helper()
	running := f.running()
	for _, p := range running {
		p.kill()
	}
	for _, p := range running {
		p.exit()
	}
}

// All nodes are killed, and the run continues on another number of nodes.
func TestARunResumesOnAnyNumberOfNodes(t *testing.T) {
	longtest.Only(t)
	j := theJob(t)
	want := j.oracle(t)
	f := newFleet(t, j)
	f.brake(want)
	f.launch(3, options{})
	f.reach(want.step / 3)
	f.until("a checkpoint of a node that returns", func() bool {
		return len(checkpoints(t, f.nodeDir("node-1")))+len(checkpoints(t, f.nodeDir("node-2"))) > 0
	})
	f.killAll()
	resumed := f.launch(2, options{})
	from := resumed[0].event("view")
	f.reach(want.step * 2 / 3)
	f.killAll()
	f.launch(4, options{})
	f.finish(want)
	for _, problem := range proc.CheckResumed(f.journals(), f.run(want)) {
		t.Error(problem)
	}
	if from.Step == 0 {
		t.Error("the second start began with step 0")
	}
	t.Logf("3 nodes were killed at a third of the run, 2 continued with step %d and were killed, 4 finished", from.Step)
}

// damages are ways to damage a file.
var damages = []struct {
	name string
	do   func(path string) error
}{
	{"cut short", func(path string) error {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		return os.Truncate(path, info.Size()/2)
	}},
	{"one bit flipped", func(path string) error {
		data, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		data[len(data)/2] ^= 4
		return os.WriteFile(path, data, 0o644)
	}},
	{"deleted", os.Remove},
}

// If the newest checkpoint is corrupt, the node reports it and continues from the one before.
func TestACorruptCheckpointIsSkipped(t *testing.T) {
	j := small()
	want := j.oracle(t)
	source := interrupted(t, j, want)
	n := 0
	for _, name := range checkpointFiles(t, newest(t, source)) {
		for _, damage := range damages {
			if n++; !*full && n%longtest.Or(100, 4) != 1 {
				continue
			}
			t.Run(name+" "+damage.name, func(t *testing.T) {
				f := newFleet(t, j)
				if err := os.CopyFS(f.nodeDir("alone"), os.DirFS(source)); err != nil {
					t.Fatal(err)
				}
				victim := newest(t, f.nodeDir("alone"))
				if err := damage.do(filepath.Join(victim, name)); err != nil {
					t.Fatal(err)
				}
				p := f.start("alone", options{threads: 1})
				p.await("its ready line", func(o proc.Output) bool { return o.Ready != nil })
				f.finish(want)
				f.skipped(victim, name)
			})
		}
	}
}

// skipped checks that the node reported the checkpoint and the corrupt file, and continued from an older one.
func (f *fleet) skipped(victim, file string) {
	f.t.Helper()
	damage, resumed := "", ""
	for _, i := range f.journals() {
		for _, r := range i.Records {
			switch r.Kind {
			case "damaged":
				damage = r.Text
			case "resume":
				resumed = r.Text
			}
		}
	}
	if !strings.Contains(damage, filepath.Base(victim)) || !strings.Contains(damage, file) || resumed == "" {
		f.t.Errorf("%s of %s was corrupted; the node reported %q, then %q", file, victim, damage, resumed)
	}
	f.t.Logf("%s; then: %s", strings.ReplaceAll(damage, f.dir, "…"), resumed)
}

// interrupted trains with one process until it has two checkpoints, kills it, and returns the node's directory.
func interrupted(t *testing.T, j job, want outcome) string {
	t.Helper()
	f := newFleet(t, j)
	f.brake(want)
	p := f.start("alone", options{threads: 1})
	f.reach(want.step * 3 / 4)
	f.until("two checkpoints", func() bool { return len(checkpoints(t, f.nodeDir(p.ID))) >= 2 })
	f.killAll()
	return f.nodeDir(p.ID)
}

// checkpoints lists those below a node's directory.
func checkpoints(t *testing.T, dir string) []string {
	t.Helper()
	all, err := filepath.Glob(filepath.Join(dir, "checkpoints", "*", "[0-9]*"))
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// newest returns the newest checkpoint below a node's directory.
func newest(t *testing.T, dir string) string {
	t.Helper()
	all := checkpoints(t, dir)
	if len(all) < 2 {
		t.Fatalf("%d checkpoints below %s, want at least two", len(all), dir)
	}
	return slices.Max(all)
}

func checkpointFiles(t *testing.T, dir string) (names []string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// Training continues when the disk of the checkpoints is full, and no checkpoint is half written.
func TestTrainingContinuesOnAFullDisk(t *testing.T) {
	longtest.Only(t)
	j := small()
	want := j.oracle(t)
	f := newFleet(t, j)
	disk := smallDisk(t, f, 2<<20) // holds one checkpoint of 860 KB, not two
	p := f.start("alone", options{threads: 1, checkpoints: disk})
	e := p.event("checkpoint failed")
	if !strings.Contains(e.Text, "no space left") {
		t.Errorf("the error is reported as %q", e.Text)
	}
	p.exit()
	if r := p.Output().Result; r == nil || r.ModelSHA256 != want.model || !r.Finished {
		t.Errorf("the result is %+v, want %+v", r, want)
	}
	f.allWhole(disk)
	t.Logf("reported: %s", strings.ReplaceAll(e.Text, disk, "DISK"))
}

// smallDisk mounts a file system of size bytes in memory.
func smallDisk(t *testing.T, f *fleet, size int) string {
	t.Helper()
	dir := filepath.Join(f.dir, "disk")
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := mountMemory(dir, size); err != nil {
		t.Skipf("no small disk on this machine: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// allWhole checks that a disk has nothing but whole checkpoints.
func (f *fleet) allWhole(disk string) {
	f.t.Helper()
	err := filepath.WalkDir(disk, func(path string, d fs.DirEntry, err error) error {
		if err == nil && strings.Contains(path, "/.") {
			f.t.Errorf("%s was not deleted", path)
		}
		return err
	})
	if err != nil {
		f.t.Error(err)
	}
	for _, dir := range mustGlob(f.t, filepath.Join(disk, "*", "*")) {
		if n := len(checkpointFiles(f.t, dir)); n != 5 {
			f.t.Errorf("%s has %d files, want 5", dir, n)
		}
	}
}

func mustGlob(t *testing.T, pattern string) []string {
	t.Helper()
	all, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	return all
}
