package sim

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// openResources checks a process that has just exited: its groups are closed, and all requests for its state are
// answered. After an exit without an error, nothing was interrupted either.
func (k *checks) openResources(p *process, e *replica.Exit) {
	for _, g := range p.groups {
		if _, ended := g.m.Ended(); !ended {
			k.fail("leak", "%s exits and leaves group %s open", p.name(), g.cfg.Config.Fence)
		}
	}
	if p.unanswered > 0 {
		k.fail("leak", "%s exits with %d unanswered requests for its state", p.name(), p.unanswered)
	}
	if e.Err != nil {
		return
	}
	for _, is := range []struct {
		what string
		open bool
	}{{"a group", len(p.groups) > 0}, {"a computation", p.computing && !p.rehearsing}, {"a piece of a copy", p.pieceRequests > 0}, {"a save", p.saving && e.Finished}} {
		if is.open {
			k.fail("leak", "%s exits in the middle of %s", p.name(), is.what)
		}
	}
}

// expectOneAnswer checks that a request for the state of a process is answered exactly once.
func expectOneAnswer[T any](p *process, answer func(T, error)) func(T, error) {
	p.unanswered++
	answered := false
	return func(of T, err error) {
		if answered {
			p.c.checks.fail("leak", "%s answers one request for its state twice", p.name())
		}
		answered = true
		p.unanswered--
		answer(of, err)
	}
}

// openFiles checks that a process has closed its files.
func (k *checks) openFiles(p *process, after string) {
	if open := p.files.Held(); len(open) > 0 {
		k.fail("leak", "%s has %s still open after %s", p.name(), strings.Join(open, ", "), after)
	}
}

// retention checks that a save has removed old checkpoints and its temporary files. debris is the number of
// temporary paths before the save.
func (k *checks) retention(p *process, r checkpoint.Result, debris int) {
	k.openFiles(p, "a save")
	if r.Err != nil || r.PruneErr != nil {
		return
	}
	if n := p.disk.temporaryPaths(); n > debris {
		k.fail("leak", "%s writes version %d and leaves %d temporary paths", p.name(), r.Snapshot.Transition, n-debris)
	}
	keep := p.task.Job.Checkpoint.Keep
	if n := p.disk.checkpoints(r.Snapshot.Trajectory, r.Snapshot.Transition); n > keep {
		k.fail("leak", "%s writes version %d and keeps %d checkpoints up to it, want %d", p.name(), r.Snapshot.Transition, n, keep)
	}
}

// checkpoints counts the checkpoints of a run up to a version.
func (d *disk) checkpoints(run [32]byte, upTo uint64) (n int) {
	ofRun := fmt.Sprintf("/%x/", run[:8])
	for _, name := range d.Paths() {
		t, err := strconv.ParseUint(path.Base(name), 10, 64)
		isCheckpoint := err == nil && len(path.Base(name)) == 12
		if isCheckpoint && t <= upTo && strings.Contains(name, ofRun) {
			n++
		}
	}
	return n
}

// temporaryPaths counts the temporary files and directories on the disk.
func (d *disk) temporaryPaths() (n int) {
	for _, name := range d.Paths() {
		if isTemporary(name) {
			n++
		}
	}
	return n
}

func isTemporary(path string) bool {
	return strings.Contains(path, "/.tmp-") || strings.Contains(path, "/.dead-")
}

// sweepDisks checks that no temporary path survives a restart while all other nodes are dead.
func (k *checks) sweepDisks() {
	for _, id := range slices.Sorted(maps.Keys(k.c.disks)) {
		d := k.c.disks[id]
		if d == nil {
			continue // lost with its machine
		}
		d.recover()
		store, err := checkpoint.Open(d.Process(), storeDir)
		if err == nil {
			err = store.Sweep()
		}
		if err != nil {
			k.fail("leak", "the disk of %s cannot be cleaned: %v", id, err)
		}
		if n := d.temporaryPaths(); n > 0 {
			k.fail("leak", "%d temporary paths remain on the disk of %s", n, id)
		}
	}
}
