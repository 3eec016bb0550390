package host

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/tuner"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
	"github.com/dlnode/dlnode/tune"
)

// SearchKind is the Orders.Kind of a search. Its Spec is a tuner.Spec, and its Invitation is that of its first trial.
const SearchKind = "search"

// searching is the work of dlnode tune: the workers of one machine. The machine is seeded as for a run of the first trial, and all trials
// read the data and the initial weights of that run.
type searching struct{}

// searchIn returns the directory of the search, given that of the seeded run.
func searchIn(dir rundir.Dir) tuner.Dir { return tuner.Dir(dir.Node(SearchKind)) }

// RestoreSearch is tuner.Dir.Restore for an Orders.Spec.
func RestoreSearch(dir tuner.Dir, spec json.RawMessage) (*tune.Search, error) {
	var decoded tuner.Spec
	if err := json.Unmarshal(spec, &decoded); err != nil {
		return nil, fmt.Errorf("the description of the search: %w", err)
	}
	return dir.Restore(decoded)
}

func (searching) seed(ctx context.Context, s *session, seed Seed) error {
	if err := (training{}).seed(ctx, s, seed); err != nil {
		return err
	}
	dir := searchIn(s.Dir.run())
	search, err := RestoreSearch(dir, seed.Orders.Spec)
	if err != nil {
		return err
	}
	return TrialCopy{From: s.client, To: dir, Search: search, Inputs: s.Dir.run(), Show: s.show, Log: s.Log}.All(ctx)
}

func (searching) independent(*keeper) bool { return true } // only a seeded machine is ordered to run

func (searching) keepsUnsaved() bool { return false } // the trials keep it in their own processes

func (searching) stop(context.Context, *Orders, State, func(string)) bool { return false }

func (searching) answer(_ context.Context, dir rundir.Dir, r pipe.Request) ([]byte, error) {
	return AnswerTrials(searchIn(dir), r)
}

// saved counts the trials that have ended as steps. The detail is a tuner.Holdings.
func (searching) saved(dir rundir.Dir, _ *Orders) (s Saved, err error) {
	inv, err := searchIn(dir).Inventory()
	if err != nil {
		return s, err
	}
	s.Newest, s.Step = inv.Holdings.Progress()
	s.Detail, err = json.Marshal(inv.Holdings)
	return s, err
}

func (searching) run(ctx context.Context, k *keeper, o *Orders, last State) (Phase, error) {
	cfg, err := k.tunerConfig(o, last)
	if err == nil {
		_, err = tuner.Run(ctx, cfg)
	}
	if lost, ok := errors.AsType[*tuner.UnsavedError](err); ok {
		k.warn(lost.Error())
		k.update(func(s *State) { s.Lost = lost.Error() })
	}
	switch {
	case ctx.Err() != nil:
		return "", nil
	case err != nil:
		return Failed, err
	}
	return Finished, nil
}

func (k *keeper) tunerConfig(o *Orders, last State) (cfg tuner.Config, err error) {
	cfg = tuner.Config{Dir: searchIn(k.Dir.run()), Workers: o.Workers, Threads: o.Threads}
	if cfg.Search, err = RestoreSearch(cfg.Dir, o.Spec); err != nil {
		return cfg, err
	}
	if cfg.Program, err = os.Executable(); err != nil {
		return cfg, err
	}
	cfg.Data.Env.Buckets = k.Node.Loader.Env.Buckets
	cfg.Guest = &tuner.Guest{
		Inputs:    run.Inputs{Dir: k.Dir.run(), Run: o.Invitation.Run, Job: o.Invitation.Job, Table: o.Table},
		Listening: func(addr string) { k.Line(report.Line{Ready: &report.Ready{Node: o.Node, Gossip: addr}}) },
		Met:       func() { k.update(func(s *State) { s.Found = true }) },
		Unsaved:   k.awaitTrial,
	}
	cfg.Ended = func(tuner.Ended) {} // the client copies the results
	cfg.Warn = func(err error) { k.warn(err.Error()) }
	cfg.Notify = func(text string) { // the client shows any event of this kind as it is
		k.Line(report.Line{Event: &report.Event{Time: time.Now(), Kind: Warning, Text: text}})
	}
	cfg.Progress = func(ended int, running string) {
		p := report.Progress{Node: o.Node, Step: uint64(ended), Steps: uint64(cfg.Search.Trials), Activity: report.Activity{Doing: running}}
		k.Line(report.Line{Progress: &p})
	}
	cfg.Gossip, err = k.searchGossip(o, last)
	return cfg, err
}

// searchGossip returns how the machine finds the others.
func (k *keeper) searchGossip(o *Orders, last State) (*cluster.Config, error) {
	network := runner.Network{Bind: cmp.Or(o.Bind, ":0")}
	if err := network.ResolveInterfaces(); err != nil {
		return nil, err
	}
	network.PreferPortOf(cmp.Or(last.Ready, &report.Ready{}).Gossip)
	secrets, err := access.Credentials{Secret: o.Secret}.Secrets()
	if err != nil {
		return nil, err
	}
	return &cluster.Config{
		Name: o.Node, Incarnation: cluster.NewIncarnation(), Bind: network.Bind, Secret: secrets[0],
		Discover: func() []string { return k.orders.Load().Seeds },
	}, nil
}
