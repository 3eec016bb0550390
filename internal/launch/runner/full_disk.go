package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/interrupt"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
)

// Unsaved returns the last state of a node that has ended with an error, if the error is that the disk has rejected the
// checkpoint of that state. Otherwise it returns nil.
func Unsaved(result *train.Result, err error) *checkpoint.Snapshot {
	rejected, ok := errors.AsType[*replica.UnsavedError](err)
	if !ok || result == nil || result.Transition != rejected.Version {
		return nil
	}
	if errors.As(err, new(*train.FatalError)) || errors.Is(err, checkpoint.ErrConflict) { // the state is not to be trusted
		return nil
	}
	return *bridge.Of(result)
}

// callerKeepsUnsaved reports whether the caller takes over what the disk rejects, as the keeper of a host does.
func (n *node) callerKeepsUnsaved() bool { return n.guest.Unjournaled != nil }

// shouldWait reports whether the node has to keep a state that the disk has rejected with err.
func (n *node) shouldWait(err error) bool {
	rejected, ok := errors.AsType[*replica.UnsavedError](err)
	if !ok || n.callerKeepsUnsaved() {
		return false
	}
	inFleet := n.Mode == Supervised && n.Checkpoints.Dir != rundir.Dir(n.Dir).Checkpoints()
	sharesDisk := inFleet || n.Group != nil // then the other nodes cannot save it either
	return n.AwaitsDisk || disk.IsFull(err) && (sharesDisk || !rejected.Elsewhere)
}

// awaitDisk writes the last checkpoint of a node that has ended with err, as soon as the disk takes it, and reports the
// result again. It returns err if the node does not wait, or gives up.
func (n *node) awaitDisk(result *train.Result, err error) error {
	snapshot := Unsaved(result, err)
	if snapshot == nil || result.Step == 0 || !n.shouldWait(err) {
		return err
	}
	// The lock keeps a second node from writing to the journal. This process may already hold it.
	if lock, err := rundir.Share(n.Dir, "a node that waits for disk space"); err == nil {
		defer lock.Release()
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	text := fmt.Sprintf("step %d is only in memory, and is saved as soon as the disk has space", result.Step)
	if n.Mode != Supervised { // the signal of a supervisor only asks the node to save and to leave
		defer interrupt.Watch(func(os.Signal) { cancel() })()
		text += "; Ctrl-C or SIGTERM gives it up"
	}
	n.log.Warn(text, "error", err)
	n.out.Line(train.Line{Event: &train.Event{
		Time: time.Now(),
		Kind: string(fleet.EventUnsaved),
		Step: result.Step,
		Text: fmt.Sprintf("%s: %v", text, err),
	}})
	if result.Checkpoint = n.retrySave(ctx, snapshot); result.Checkpoint == "" {
		return err
	}
	result.Error = ""
	if n.result.Stopped && !result.Finished {
		result.Reason = "stopped"
	}
	n.out.Line(train.Line{Result: result})
	return nil
}

// retrySave calls saveLast until it succeeds. It returns "" if ctx ends first, if the run directory is deleted, or
// if the node's supervisor has exited.
func (n *node) retrySave(ctx context.Context, snapshot *checkpoint.Snapshot) (path string) {
	for pause := time.Duration(0); notify.Wait(ctx, nil, max(pause, time.Second)); {
		orphaned := n.Mode == Supervised && os.Getppid() != n.parent
		if _, err := os.Stat(n.Dir); orphaned || errors.Is(err, os.ErrNotExist) {
			break
		}
		began := time.Now()
		if path, err := n.saveLast(snapshot); err == nil {
			return path
		}
		pause = 10 * time.Since(began) // each attempt fills the disk for a moment
	}
	return ""
}

// saveLast writes the rest of the journal, and then a checkpoint, whose path it returns.
func (n *node) saveLast(snapshot *checkpoint.Snapshot) (path string, err error) {
	if n.unjournaled, err = journal.AppendLines(rundir.Dir(n.Dir).Journal(), n.unjournaled); err != nil {
		return "", err
	}
	store, err := checkpoint.Open(checkpoint.OS(), n.Checkpoints.Dir)
	if err != nil {
		return "", err
	}
	r := checkpoint.WriteOne(store, n.Job.Checkpoint.Keep, snapshot)
	if r.Err == nil && n.cfg.Mirror != nil {
		n.cfg.Mirror.Offer(store, snapshot.Trajectory, snapshot.Transition)
	}
	return r.Saved.Path, r.Err
}
