package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/retry"
	"github.com/dlnode/dlnode/train/report"
)

// Adopted is what a node has copied in order to build the run of another: see package adoption.
type Adopted struct {
	*replica.AdoptError
	Parts []byte               // as in dataset.Env; nil without Take.Parts
	Start *checkpoint.Snapshot // nil without Take.Start

	reported bool
}

// planRestart decides whether the node restarts after an error, and returns the error of this incarnation. It must
// still be able to call other nodes.
func (a *agent) planRestart(ctx context.Context, ended error) error {
	if ctx.Err() != nil || a.server.stopped.Load() != nil {
		return ended
	}
	take := func(e *replica.AdoptError) bool {
		if !a.cfg.canAdopt(e) {
			return false
		}
		var err error
		if a.adopted, err = a.copyRun(ctx, e); err != nil {
			a.restarts.CopyFailed(e, err)
		}
		return true
	}
	a.renames = a.cfg.BaseName != "" && errors.As(ended, new(*NameTakenError))
	a.startsAgain = a.survivesCard(ended) || a.renames || errors.Is(ended, errAdoptedRunGone) ||
		a.restarts.After(ended, take)
	if a.startsAgain {
		return ended
	}
	ended = a.restarts.Final(ended)
	if errors.As(ended, new(*replica.CopyError)) {
		return retry.Transient(ended)
	}
	return ended
}

func (cfg Config) canAdopt(e *replica.AdoptError) bool {
	if e.Take.Numerics {
		return cfg.canResume(e.Numerics)
	}
	return cfg.Rebuild != nil || e.Take.Start
}

func (cfg Config) canResume(version int) bool {
	return cfg.Rebuild != nil && cfg.job().CanResume(version)
}

// copyRun copies what this node takes from another. It logs its error.
func (a *agent) copyRun(ctx context.Context, e *replica.AdoptError) (*Adopted, error) {
	run := &Adopted{AdoptError: e}
	var err error
	if e.Take.Parts {
		run.Parts, err = a.partsOf(ctx, e.Addr)
	}
	if e.Take.Start && err == nil {
		run.Start, err = a.copyStartFrom(ctx, e.Addr, a.cfg.job().Name)
	}
	switch {
	case err == nil:
		return run, nil
	case e.Take.Start && !run.isNight():
		const text = "cannot copy the initial state of the fork; pass the same checkpoint to this node with --fork"
		a.log.Warn(text, "from", e.Node, "error", err)
	default:
		a.log.Info("cannot copy the start of the other node's run", "from", e.Node, "error", err)
	}
	return nil, err
}

// partsOf returns the dataset.Env.Parts of another node's run.
func (a *agent) partsOf(ctx context.Context, addr string) ([]byte, error) {
	text, err := pull.Payload{Name: "dataset.json", Limit: pull.Data.Limit, Silence: pull.Data.Silence}.
		Get(ctx, a.client, addr, 0, 0)
	if err != nil {
		return nil, err
	}
	var manifest struct{ Table json.RawMessage }
	if err = json.Unmarshal(text, &manifest); err == nil && manifest.Table == nil {
		err = errors.New("it has no list of parts")
	}
	return manifest.Table, err
}

// adopt changes the configuration to that of an adopted run.
func (cfg *Config) adopt(ctx context.Context, run *Adopted) (err error) {
	if run.Start == nil {
		cfg.Task, cfg.FromPeers, err = cfg.rebuild(ctx, run)
		return err
	}
	cfg.fork = run
	rereads := run.isNight() || run.Take.Parts || sha256.Sum256(run.Start.Data) != run.Own.Meaning
	switch {
	case cfg.Task != nil && rereads && cfg.Rebuild != nil:
		cfg.Task, _, err = cfg.rebuild(ctx, run)
		cfg.Task, err = run.check(cfg.Task, err)
	case cfg.Task != nil:
		cfg.Task, err = run.check(cfg.Task.WithStart(run.Start))
	case rereads: // openPeerData builds the task
		err = cfg.forgetPeerData()
	}
	return err
}

// forgetPeerData deletes what FromPeers has cached of a run.
func (cfg *Config) forgetPeerData() error {
	if cfg.FromPeers.Forget == nil {
		return nil
	}
	cfg.FromPeers = new(*cfg.FromPeers)
	cfg.FromPeers.Kept = false
	return cfg.FromPeers.Forget()
}

// rebuild calls Rebuild. A node that lacks the parts of the run is incompatible with it.
func (cfg Config) rebuild(ctx context.Context, run *Adopted) (*step.Task, *FromPeers, error) {
	t, from, err := cfg.Rebuild(ctx, run)
	if err != nil && run.Take.Parts && !retry.IsTransient(err) {
		err = fmt.Errorf("%w\n%v", run.IncompatibleError, err)
	}
	return t, from, err
}

func (run *Adopted) isNight() bool { return run.Other.Night.Rows > 0 }

// check passes on the result of building a task, unless the task is not that of the adopted initial state.
func (run *Adopted) check(t *step.Task, err error) (*step.Task, error) {
	if err == nil && t.Trajectory != run.Start.Trajectory {
		const text = "data: it trains a fork, and the samples of this node differ from those of the fork " +
			"(use the same files, or --data peers)"
		return nil, &replica.IncompatibleError{Node: run.Node, Addr: run.Addr, Differences: []string{text}}
	}
	return t, err
}

// reportFork reports the source of an adopted initial state, once. The event links the two runs in the node's journal.
func (a *agent) reportFork() {
	run := a.cfg.fork
	if run == nil || run.reported {
		return
	}
	run.reported = true
	does, own := " trains a fork of a checkpoint", run.Own.Fingerprint()
	if run.isNight() {
		does = " continues the job from another checkpoint, or with other parts"
	}
	a.Report(report.Event{
		Time: time.Now(), Kind: string(report.EventFork), Node: run.Node, Run: hex.EncodeToString(own[:]),
		Text: run.Node + does + "; this node joins it with a copy of its initial state",
	})
}
