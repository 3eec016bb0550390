package e2e

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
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
	f.brake() // or the run may end while its first checkpoint is being written
	p := f.start("alone", rig.Node{Flags: []string{"--checkpoints", disk}})
	if e := p.event("checkpoint failed"); !strings.Contains(e.Text, "no space left") {
		t.Errorf("the error is reported as %q", e.Text)
	}
	f.release()
	p.event("unsaved")
	saved, err := filepath.Glob(disk + "/*/0*")
	check(t, err)
	check(t, os.RemoveAll(saved[0])) // makes room for the last checkpoint
	if code := p.exit(); code != 0 {
		t.Errorf("the node exits with %d", code)
	}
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

// A node exits in spite of its full disk if another one continues the run, or keeps the final state.
func TestOnlyOneNodeOfAClusterWaitsForSpace(t *testing.T) {
	inParallel(t)
	f := newRun(t, brief())
	check(t, f.brakeFile().Halt(f.dir, 1, f.want.Step-5))
	nodes := f.launch(3, rig.Node{})
	for _, p := range nodes {
		p.awaitWorld(3)
	}
	f.reach(1)
	for _, p := range nodes {
		check(t, rig.LimitFileSize(p.ready().PID, littleSpace))
	}
	nodes[2].signal(syscall.SIGTERM)
	nodes[2].exit() // the code depends on whether a checkpoint was due
	f.release()
	waits := func(p *process) bool {
		_, ok := p.Output().Event("unsaved")
		return ok
	}
	f.until("a node that waits for space", func() bool { return slices.ContainsFunc(nodes, waits) })
	keeper, other := nodes[0], nodes[1]
	if !waits(keeper) {
		keeper, other = other, keeper
	}
	if code := other.exit(); code != 1 {
		t.Errorf("%s exits with %d", other.ID, code)
	}
	check(t, rig.LimitFileSize(keeper.ready().PID, anySpace))
	keeper.finish()
}

// No command has a terminal here. Its node keeps the last state in memory until the disk has space.
func TestALocalNodeWaitsForSpace(t *testing.T) {
	scenarios := map[string]func(*desk){
		"a signal ends the wait": func(d *desk) {
			d.leaveSpace(laptop, littleSpace)
			const command = "train job.yaml --threads 1"
			c := d.start(command)
			c.says(inMemory)
			d.start(command).says("a node that waits for disk space")
			c.signal(syscall.SIGTERM).exits(1, "dlnode: .*"+diskError)
		},
		"also that of launch": func(d *desk) {
			d.leaveSpace(laptop, littleSpace)
			c := d.start("launch job.yaml -n 1 --threads 1")
			c.says(inMemory)
			c.signal(syscall.SIGTERM).exits(1, "dlnode: step 120 was not saved: .*"+diskError)
		},
	}
	for name, c := range map[string]struct {
		command, run, node string
		stops              bool
	}{
		"train is stopped": {"train job.yaml", "here", "here", true},
		"launch finishes":  {"launch job.yaml -n 1", "here", "here/node-1", false},
		"tune is stopped":  {"tune search.yaml -n 1", "here/trials/000", "here/trials/000/node-1", true},
	} {
		scenarios[name] = func(d *desk) {
			d.slow()
			running := d.start(c.command + " --threads 1 --dir here")
			d.journalReachesBrake(laptop + "/" + c.node)
			d.leaveSpace(laptop, noSpace)
			if c.stops {
				running.signal(syscall.SIGTERM)
			} else {
				d.release()
			}
			step := running.number(inMemory + ".*" + diskError)
			d.leaveSpace(laptop, anySpace)
			running.exits(0)
			if saved := d.savedStep(c.run); saved != step || saved < brakeStep {
				d.t.Errorf("step %d is saved:\n%s", saved, running)
			}
		}
	}
	onDesks(t, scenarios)
}
