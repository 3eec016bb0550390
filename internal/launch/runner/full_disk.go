package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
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

// awaitDisk writes the last checkpoint of a node that has ended with err, as soon as the disk takes it. It returns err
// unless that succeeds before the next request to stop.
func (n *node) awaitDisk(result *train.Result, err error) error {
	snapshot := Unsaved(result, err)
	if snapshot == nil || !n.AwaitsDisk {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	defer interrupt.Watch(func(os.Signal) { cancel() })()
	n.log.Warn(fmt.Sprintf("step %d is only in memory, and is saved as soon as the disk has space; Ctrl-C gives it up",
		result.Step), "error", err)
	for pause := time.Duration(0); notify.Wait(ctx, nil, max(pause, time.Second)); {
		began := time.Now()
		if path, saveErr := n.saveLast(snapshot); saveErr == nil {
			result.Checkpoint, result.Error = path, ""
			return nil
		}
		pause = 10 * time.Since(began) // each attempt fills the disk for a moment
	}
	return err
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
