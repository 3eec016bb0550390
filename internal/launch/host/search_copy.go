package host

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/tune"
)

// CallTrials asks for the tuner.Holdings of a search. Followed by a trial's number and a slash, it is the prefix of a CallFile or of a
// request for pull.Checkpoints in the directory of that trial. Both ends of a connection answer it.
const CallTrials = "trials/"

// AnswerTrials answers a CallTrials.
func AnswerTrials(dir tuner.Dir, r pipe.Request) ([]byte, error) {
	if r.Name == CallTrials {
		inv, err := dir.Inventory()
		if err != nil {
			return nil, err
		}
		return json.Marshal(inv.Holdings)
	}
	number, rest, _ := strings.Cut(strings.TrimPrefix(r.Name, CallTrials), "/")
	trial, err := strconv.Atoi(number)
	if err != nil {
		return nil, fmt.Errorf("unknown call %q", r.Name)
	}
	if p, name := pull.Of(rest); p == pull.Checkpoints {
		return pull.Answer(dir.Trial(trial).Checkpoints(), name, r.Offset, r.Length)
	}
	r.Name = rest
	return AnswerFile(string(dir.Trial(trial)), r)
}

// A TrialCopy copies what the directory of a search lacks from that of a peer. Seeding and fetching are this copy in opposite directions.
type TrialCopy struct {
	From   Peer
	To     tuner.Dir
	Search *tune.Search
	Inputs rundir.Dir // as for tuner.Dir.Inherit
	Show   func(Transfer)
}

// Results copies the results of the trials.
func (c TrialCopy) Results(ctx context.Context) error {
	return c.each(ctx, func(own *tuner.Inventory, trial int, h tuner.Holding) error {
		if !own.LacksResult(trial, h) {
			return nil
		}
		return c.files(ctx, trial, c.To.Trial(trial).TrialResult())
	})
}

// All copies the results, and then the checkpoints that the search still needs.
func (c TrialCopy) All(ctx context.Context) error {
	if err := c.Results(ctx); err != nil {
		return err
	}
	return c.each(ctx, func(own *tuner.Inventory, trial int, h tuner.Holding) error {
		if !own.LacksCheckpoint(c.Search, trial, h) {
			return nil
		}
		return c.run(ctx, trial, h, own.Holdings[trial])
	})
}

// Logs copies the job files and the logs of the trials that the peer has trained, unless a checkpoint has come with its own.
func (c TrialCopy) Logs(ctx context.Context) error {
	return c.each(ctx, func(own *tuner.Inventory, trial int, h tuner.Holding) error {
		dir, node := c.To.Trial(trial), rundir.NodeName(1)
		switch {
		case own.Holdings[trial].Version == 0:
			return c.files(ctx, trial, dir.TrialJob(), dir.Log(node))
		case h.Final: // the final checkpoint may have come before its model was assessed
			return c.files(ctx, trial, dir.Log(node), dir.Node(node).Journal())
		}
		return nil
	})
}

// Holdings returns what the peer has now.
func (c TrialCopy) Holdings(ctx context.Context) (all tuner.Holdings, err error) {
	err = c.From.JSON(ctx, CallTrials, nil, &all)
	return all, err
}

// each calls do for each trial of the peer. One that fails does not keep the others from being copied. Its error does not count if the
// trial has advanced or was pruned meanwhile, since that removes files.
func (c TrialCopy) each(ctx context.Context, do func(own *tuner.Inventory, trial int, h tuner.Holding) error) (failures error) {
	theirs, err := c.Holdings(ctx)
	if err != nil {
		return err
	}
	own, err := c.To.Inventory()
	if err != nil {
		return err
	}
	for _, trial := range slices.Sorted(maps.Keys(theirs)) {
		failure := do(own, trial, theirs[trial])
		if failure == nil {
			continue
		}
		now, err := c.Holdings(ctx)
		if err != nil { // as after the loss of the connection
			return err
		}
		if now[trial] == theirs[trial] {
			failures = errors.Join(failures, fmt.Errorf("trial %d: %w", trial, failure))
		}
	}
	return failures
}

func (c TrialCopy) peer(trial int) Peer { return c.From.Under(fmt.Sprintf("%s%d/", CallTrials, trial)) }

// files copies some files of a trial, given by their local paths. It skips those that the peer lacks.
func (c TrialCopy) files(ctx context.Context, trial int, paths ...string) error {
	for _, path := range paths {
		name, err := filepath.Rel(string(c.To.Trial(trial)), path)
		if err == nil {
			err = CopyFile(ctx, c.peer(trial), CallFile+filepath.ToSlash(name), path, c.Show)
		}
		if files.IgnoreMissing(err) != nil {
			return err
		}
	}
	return nil
}

// run copies the newest intact checkpoint of a trial, after the files that are needed to resume or use it. It also returns an error if that
// is older than the checkpoint that the peer has listed.
func (c TrialCopy) run(ctx context.Context, trial int, theirs, own tuner.Holding) error {
	if err := c.To.Inherit(trial, c.Inputs); err != nil {
		return err
	}
	dir, node, from := c.To.Trial(trial), rundir.NodeName(1), c.peer(trial)
	err := c.files(ctx, trial, dir.TrialJob(), dir.Log(node), dir.Node(node).Journal(), dir.Node(node).About(), filepath.Join(dir.Checkpoints(), ledger.Name))
	if err != nil {
		return err
	}
	store, err := checkpoint.Open(checkpoint.OS(), dir.Checkpoints())
	if err != nil {
		return err
	}
	versions, err := Versions(ctx, from, theirs.Run) // a running trial replaces its checkpoints
	if err != nil {
		return err
	}
	if slices.Contains(versions, 0) { // the initial state of a fork
		if _, err := CopyCheckpoint(ctx, from, store.Dir(), theirs.Run, 0, c.Show); err != nil {
			return err
		}
	}
	var corrupt error
	for _, version := range slices.DeleteFunc(versions, func(v uint64) bool { return v < max(own.Version, 1) }) {
		switch err := c.checkpoint(ctx, trial, store, theirs.Run, version); {
		case errors.As(err, new(*checkpoint.Damage)) || errors.Is(err, fs.ErrNotExist):
			corrupt = cmp.Or(corrupt, err)
		case err != nil || version >= theirs.Version:
			return err
		default:
			return corrupt
		}
	}
	return corrupt
}

// checkpoint copies one checkpoint of a trial, and then removes the earlier ones.
func (c TrialCopy) checkpoint(ctx context.Context, trial int, store *checkpoint.Store, run checkpoint.Hash, version uint64) error {
	path, err := CopyCheckpoint(ctx, c.peer(trial), store.Dir(), run, version, c.Show)
	if err != nil {
		return err
	}
	// checkpoint.Store.Complete adds this file later, so an earlier copy may lack it.
	if err := c.files(ctx, trial, filepath.Join(path, "whole.json")); err != nil {
		return err
	}
	_, err = store.Prune(run, version, 1)
	return err
}
