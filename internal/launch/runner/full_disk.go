package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/decoded"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/disk"
	"github.com/dlnode/dlnode/internal/sys/interrupt"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train"
)

// Unsaved is the last state of a node whose disk has rejected the checkpoint.
type Unsaved struct {
	Result   train.Result // as if the checkpoint were written
	Snapshot *checkpoint.Snapshot
	Store    string // the directory of the node's checkpoints
	Decoded  string // as in agent.Config
	Keep     int    // as in checkpoint.Policy
	Cause    error  // with which the node has failed, apart from its disk; or nil
}

// Write writes the checkpoint, and returns its store and its path. The next checkpoint prunes what this one could not.
func (u *Unsaved) Write(fsys checkpoint.FS) (store *checkpoint.Store, path string, err error) {
	if store, err = checkpoint.Open(fsys, u.Store); err != nil {
		return nil, "", err
	}
	r := checkpoint.WriteOne(store, u.Keep, u.Snapshot)
	return store, r.Saved.Path, r.Err
}

// Save is Write for a disk. If that is full, unused decoded data gives way, which by now includes that of the node.
func (u *Unsaved) Save(fsys checkpoint.FS) (store *checkpoint.Store, path string, err error) {
	store, path, err = u.Write(fsys)
	if u.makesRoom(err) {
		return u.Write(fsys)
	}
	return store, path, err
}

// makesRoom evicts unused decoded data if err says that the disk is full. It reports whether it has evicted any.
func (u *Unsaved) makesRoom(err error) bool {
	if !disk.NeedsSpace(err) {
		return false
	}
	return decoded.Evict(decoded.Unused(u.Decoded, u.Store), agent.CheckpointBytes(u.Snapshot)) > 0
}

// AwaitDisk calls save until it succeeds. It returns the last error if ctx ends, or if giveUp, which it calls often,
// returns true. It spends at most a tenth of the time on attempts, since each fills the disk for a moment.
func AwaitDisk(ctx context.Context, save func() error, giveUp func(error) bool) (err error) {
	for retryAt := time.Now(); ; {
		if began := time.Now(); !began.Before(retryAt) {
			err = save()
			retryAt = began.Add(10 * time.Since(began))
		}
		if err == nil || giveUp(err) || !notify.Wait(ctx, nil, 250*time.Millisecond) {
			return err
		}
	}
}

// awaitDisk handles a node that has ended with err. If the disk has rejected its last checkpoint, it writes that as
// soon as the disk takes it, reports the result again, and returns any other error of the node. It returns err if the
// node does not wait, or gives up.
func (n *node) awaitDisk(result *train.Result, err error) error {
	rejected, ok := errors.AsType[*replica.UnsavedError](err)
	fatal, isFatal := errors.AsType[*train.FatalError](err)
	inDoubt := isFatal && !errors.Is(err, step.ErrDataChanged) || errors.Is(err, checkpoint.ErrConflict)
	if !ok || inDoubt || result.Transition != rejected.Version || *bridge.Of(result) == nil {
		return err
	}
	unsaved := &Unsaved{
		Result: *result, Snapshot: *bridge.Of(result), Cause: rejected.Cause,
		Store: n.Checkpoints.Dir, Decoded: n.cfg.DecodedDir(), Keep: n.Job.Checkpoint.Keep,
	}
	if isFatal { // its public type decides the exit code
		unsaved.Cause = fatal
	}
	unsaved.Result.Error = ""
	if unsaved.Cause != nil {
		unsaved.Result.Error = unsaved.Cause.Error()
	}
	if n.guest.Unjournaled != nil { // the caller waits
		n.result.Unsaved = unsaved
		return err
	}
	inFleet := n.Mode == Supervised && n.Checkpoints.Dir != rundir.Dir(n.Dir).Checkpoints()
	sharesDisk := inFleet || n.Group != nil // then the other nodes cannot save it either
	if waits := n.AwaitsDisk || disk.IsFull(err) && (sharesDisk || !rejected.Elsewhere); !waits || result.Step == 0 {
		return err
	}
	// The lock keeps a second node from writing to the journal. This process may already hold it.
	if lock, err := rundir.Share(n.Dir, "a node that waits for disk space"); err == nil {
		defer lock.Release()
	}
	ctx := context.Background() // that of the node may have ended, with the request to save and to leave
	if n.UntilGivenUp != nil {
		ctx = n.UntilGivenUp()
	}
	ctx, cancel := context.WithCancel(ctx)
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
	if AwaitDisk(ctx, func() error { return n.saveLast(unsaved) }, n.isAbandoned) != nil {
		return err
	}
	*result = unsaved.Result
	if n.result.Stopped && !result.Finished {
		result.Reason = "stopped"
	}
	n.out.Line(train.Line{Result: result})
	return unsaved.Cause
}

// isAbandoned reports whether the run directory is deleted, or the node's supervisor has exited.
func (n *node) isAbandoned(error) bool {
	_, err := os.Stat(n.Dir)
	return errors.Is(err, os.ErrNotExist) || n.Mode == Supervised && os.Getppid() != n.parent
}

// saveLast writes the rest of the journal, and then the checkpoint.
func (n *node) saveLast(u *Unsaved) (err error) {
	if n.unjournaled, err = journal.AppendLines(rundir.Dir(n.Dir).Journal(), n.unjournaled); err != nil {
		u.makesRoom(err) // for the next attempt
		return err
	}
	store, path, err := u.Save(checkpoint.OS())
	if err == nil && n.cfg.Mirror != nil {
		n.cfg.Mirror.Offer(store, u.Snapshot.Trajectory, u.Snapshot.Transition)
	}
	u.Result.Checkpoint = path
	return err
}
