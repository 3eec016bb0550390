package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/engine/locate"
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
	Log    *slog.Logger // receives warnings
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

// Logs copies the job files and the logs of the trials, and the journals of those whose checkpoint is here.
func (c TrialCopy) Logs(ctx context.Context) error {
	return c.each(ctx, func(own *tuner.Inventory, trial int, theirs tuner.Holding) error {
		dir, here := c.To.Trial(trial), own.Holdings[trial]
		if !files.Exists(dir.TrialJob()) {
			if err := c.files(ctx, trial, dir.TrialJob()); err != nil {
				return err
			}
		}
		if err := c.logs(ctx, trial, dir.Logs()); err != nil || here.Version == 0 || theirs.Version == 0 {
			return err
		}
		return c.journals(ctx, trial)
	})
}

// Kept copies the older checkpoints of the trials whose newest is here.
func (c TrialCopy) Kept(ctx context.Context) error {
	return c.each(ctx, func(own *tuner.Inventory, trial int, _ tuner.Holding) error {
		here := own.Holdings[trial]
		if here.Version == 0 {
			return nil
		}
		checkpoints, err := c.checkpoints(trial, here.Run)
		if err != nil {
			return err
		}
		return checkpoints.Kept(ctx, here.Version)
	})
}

// journals copies the directories of a trial's nodes.
func (c TrialCopy) journals(ctx context.Context, trial int) error {
	names, err := List(ctx, c.peer(trial), CallFile+"./")
	if err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, rundir.NodePrefix) {
			if err := c.logs(ctx, trial, string(c.To.Trial(trial).Node(name))); err != nil {
				return err
			}
		}
	}
	return nil
}

// logs copies the files in a directory of a trial, given by its local path. Several machines may have worked on the
// trial, so the longest version of each file stays.
func (c TrialCopy) logs(ctx context.Context, trial int, dir string) error {
	remote := CallFile + filepath.Base(dir) + "/"
	names, err := List(ctx, c.peer(trial), remote)
	if err != nil {
		return files.IgnoreMissing(err)
	}
	for _, name := range names {
		if isListing(name) || strings.HasPrefix(name, partialPrefix) {
			continue
		}
		err := CopyIfLonger(ctx, c.peer(trial), remote+name, filepath.Join(dir, name), c.Show)
		if files.IgnoreMissing(err) != nil {
			return err
		}
	}
	return nil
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
	dir, node := c.To.Trial(trial), rundir.NodeName(1)
	err := c.files(ctx, trial, dir.TrialJob(), dir.Log(node), dir.Node(node).Journal(), dir.Node(node).About(), filepath.Join(dir.Checkpoints(), ledger.Name))
	if err != nil {
		return err
	}
	checkpoints, err := c.checkpoints(trial, theirs.Run)
	if err != nil {
		return err
	}
	_, err = checkpoints.Newest(ctx, own.Version, theirs.Version)
	return err
}

// checkpoints returns the copy of a trial's checkpoints. Its job file says how many it keeps.
func (c TrialCopy) checkpoints(trial int, run checkpoint.Hash) (CheckpointCopy, error) {
	dir := c.To.Trial(trial)
	store, err := checkpoint.Open(checkpoint.OS(), dir.Checkpoints())
	checkpoints := CheckpointCopy{From: c.peer(trial), To: store, Run: run, Show: c.Show, Log: c.Log}
	if j, err := locate.TrialJob(dir); err == nil { // otherwise none is removed
		checkpoints.Keep = j.Checkpoint.Keep
	}
	return checkpoints, err
}
