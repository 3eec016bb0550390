package host

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// A CheckpointCopy copies the checkpoints of one run, or of one trial, from a peer.
type CheckpointCopy struct {
	From Peer
	To   *checkpoint.Store
	Run  [32]byte
	Keep int // as in checkpoint.Policy
	Show func(Transfer)
	Log  *slog.Logger // receives warnings
}

// maxCheckpointsTried limits the attempts of Newest.
const maxCheckpointsTried = 10

// Newest copies the peer's newest intact checkpoint whose version is at least oldest, and returns its path, or "" if
// there is none. It also returns an error if that is older than the version wanted.
func (c CheckpointCopy) Newest(ctx context.Context, oldest, wanted uint64) (copied string, err error) {
	var corrupt error
	for tried := map[uint64]bool{}; len(tried) < maxCheckpointsTried; {
		versions, err := c.versions(ctx) // a running node replaces its checkpoints, so each attempt lists them
		if err == nil && slices.Contains(versions, 0) && !c.has(0) {
			err = c.copy(ctx, 0) // the initial state of a fork, with which later checkpoints may share tensors
		}
		if err != nil {
			return copied, err
		}
		versions = slices.DeleteFunc(versions, func(v uint64) bool { return tried[v] || v < max(oldest, 1) })
		if len(versions) == 0 {
			break
		}
		version := slices.Max(versions)
		tried[version] = true
		if err := c.copy(ctx, version); isCorruptOrGone(err) {
			corrupt = cmp.Or(corrupt, err)
			continue
		} else if err != nil {
			return copied, err
		}
		copied, oldest = c.To.Path(c.Run, version), version
		c.prune(version)
		if version >= wanted {
			return copied, nil
		}
	}
	return copied, cmp.Or(corrupt, errors.New("the checkpoint no longer exists"))
}

// Kept copies the checkpoints that a run on this machine would have kept beside the one with the version newest.
func (c CheckpointCopy) Kept(ctx context.Context, newest uint64) error {
	theirs, err := c.versions(ctx)
	if err != nil {
		return files.IgnoreMissing(err)
	}
	ours, err := c.To.Versions(c.Run)
	if err != nil {
		return err
	}
	obsolete := checkpoint.Policy{Keep: c.Keep}.Victims(slices.Concat(ours, theirs), newest)
	for _, version := range theirs {
		var err error
		switch {
		case version > newest || slices.Contains(obsolete, version):
		case c.has(version):
			err = c.copyDigests(ctx, version)
		default:
			err = c.copy(ctx, version)
		}
		if errors.As(err, new(*checkpoint.Damage)) {
			c.Log.Warn("an older checkpoint is corrupt, and is not fetched", "error", err)
		} else if files.IgnoreMissing(err) != nil {
			return err
		}
	}
	c.prune(newest)
	return nil
}

func isCorruptOrGone(err error) bool {
	return errors.As(err, new(*checkpoint.Damage)) || errors.Is(err, fs.ErrNotExist)
}

func (c CheckpointCopy) has(version uint64) bool { return files.Exists(c.To.Path(c.Run, version)) }

// versions returns the state versions of the peer's checkpoints, oldest first.
func (c CheckpointCopy) versions(ctx context.Context) (all []uint64, err error) {
	names, err := List(ctx, c.From, pull.Checkpoints.Join(path.Dir(checkpoint.Name(c.Run, 0))+"/").Name)
	for _, name := range names { // they are sorted, and have the same length
		if version, err := strconv.ParseUint(name, 10, 64); err == nil { // otherwise it is being written
			all = append(all, version)
		}
	}
	return all, err
}

func (c CheckpointCopy) copy(ctx context.Context, version uint64) error {
	if _, err := CopyCheckpoint(ctx, c.From, c.To.Dir(), c.Run, version, c.Show); err != nil {
		return err
	}
	return c.copyDigests(ctx, version)
}

// copyDigests copies the file that checkpoint.Store.Complete adds later, so that an earlier copy may lack it.
func (c CheckpointCopy) copyDigests(ctx context.Context, version uint64) error {
	const name = "whole.json"
	remote := pull.Checkpoints.Join(checkpoint.Name(c.Run, version) + "/" + name).Name
	return files.IgnoreMissing(CopyFile(ctx, c.From, remote, filepath.Join(c.To.Path(c.Run, version), name), c.Show))
}

// prune removes the checkpoints that the newest makes obsolete. A failure only costs space.
func (c CheckpointCopy) prune(newest uint64) {
	if _, err := c.To.Prune(c.Run, newest, c.Keep); err != nil {
		c.Log.Warn("cannot remove older checkpoints", "error", err)
	}
}
