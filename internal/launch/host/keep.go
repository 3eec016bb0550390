package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/evaluate"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Config describes a machine.
type Config struct {
	Dir   Dir
	Bases string         // the directory that caches published weights for later runs, or ""
	Node  runner.Options // the node's options that come from this process; the rest come from the orders
	Log   *slog.Logger

	// Stay makes Keep wait for orders, also after it has carried them out. It is for a process that a supervisor would restart.
	Stay bool
	// Keeper returns the command that calls Keep. It is nil if a supervisor starts that command.
	Keeper func() *exec.Cmd
	// Reached is the IP address at which the client has reached this machine, if that is known.
	Reached string
}

// Keep carries out the orders in a directory until its node has ended, the orders are gone, or ctx ends.
func Keep(ctx context.Context, cfg Config) (err error) {
	log, flush := repeat.Logger(cfg.Log)
	defer flush()
	cfg.Log = log
	k := &keeper{Config: cfg, probes: train.NewHealth()}
	if cfg.Node.Health != "" {
		if k.probes, err = train.ServeHealth(cfg.Node.Health, cfg.Log); err != nil {
			return err
		}
		defer k.probes.Close()
	}
	for {
		if err := k.carryOut(ctx); err != nil || !cfg.Stay {
			return err
		}
		if !notify.Wait(ctx, nil, 2*pollInterval) {
			return nil
		}
	}
}

// keeper holds the state of one call of Keep. It is the runner.Reporter of the nodes that it starts.
type keeper struct {
	Config
	probes *train.Health
	orders atomic.Pointer[Orders] // as last read

	mu    sync.Mutex
	state State
}

// carryOut runs a node if the orders require it.
func (k *keeper) carryOut(ctx context.Context) error {
	if o, _, err := k.pending(); o == nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, time.Second) // Serve takes the lock for a moment, to test it
	defer cancel()
	lock, err := k.Dir.lock(waiting)
	if errors.Is(err, files.ErrLocked) || errors.Is(err, fs.ErrNotExist) { // another process holds the directory's lock, or has removed the directory
		return nil
	} else if err != nil {
		return err
	}
	defer lock.Close()
	o, last, err := k.pending()
	if o == nil {
		return err
	}
	k.orders.Store(o)
	if err := k.commit(func(s *State) { *s = State{Phase: Running, Attempt: o.Attempt, Memory: last.Memory} }); err != nil {
		return err
	}

	var following sync.WaitGroup
	training, leave := context.WithCancel(ctx)
	following.Go(func() { k.follow(training, leave) })
	phase, err := k.train(training, o, last)
	leave()
	following.Wait()
	if phase == "" && k.orders.Load().Stop {
		phase = Stopped
	}
	return files.IgnoreMissing(k.commit(func(s *State) { // a user may have removed the directory
		s.Phase, s.Holds, s.Fatal = phase, false, errors.As(err, new(*train.FatalError))
		if err != nil {
			s.Error = err.Error()
			k.Config.Log.Error(s.Error)
		}
	}))
}

// pending returns the orders, or nil if they require no node, and the state of the last node.
func (k *keeper) pending() (*Orders, State, error) {
	o, err := k.Dir.orders()
	if o == nil {
		return nil, State{}, err
	}
	s, err := k.Dir.state(o)
	if err != nil || !o.needNode(s) {
		return nil, s, err
	}
	return o, s, nil
}

// needNode reports whether the orders require a running node, given the state of the last node.
func (o *Orders) needNode(last State) bool { return !o.Hold && !last.Phase.Ended() }

// followInterval is the time between two reads of the orders, and between two writes of the progress.
const followInterval = 250 * time.Millisecond

// follow applies changes of the orders and saves the progress, until ctx ends. It calls leave to end the node.
func (k *keeper) follow(ctx context.Context, leave func()) {
	for notify.Wait(ctx, nil, followInterval) {
		o, err := k.Dir.orders()
		if err != nil { // the previous orders stay in effect
			k.Config.Log.Debug("cannot read the orders", "error", err)
			continue
		}
		if o == nil || o.Hold {
			leave()
			return
		}
		k.orders.Store(o)
		var s State
		k.update(func(state *State) {
			state.Holds = k.probes.Ready()
			s = *state
		})
		if o.Stop && (s.Ready == nil || s.Phase == Scoring || !k.stopRun(ctx, o, s.Ready.GRPC)) {
			leave()
		}
	}
}

// stopRun stops the run through the node at an address, and reports whether that node has confirmed it.
func (k *keeper) stopRun(ctx context.Context, o *Orders, addr string) bool {
	client, err := access.Credentials{Secret: o.Secret}.Client()
	if err == nil {
		defer client.Close()
		_, err = agent.RequestStop(ctx, client.Client, addr, o.Invitation.Run, func(text string) { k.warn("the stop is " + text) })
	}
	if err != nil && ctx.Err() == nil {
		k.warn("the node has not confirmed the stop: " + wire.Reason(err))
	}
	return err == nil
}

// train runs a node, and scores its model. The phase is empty if the node has left an unfinished run.
func (k *keeper) train(ctx context.Context, o *Orders, last State) (_ Phase, err error) {
	if o.Stop {
		return Stopped, nil
	}
	n := k.Node
	if n.Job, err = startup.JoinedJob(&o.Invitation); err != nil {
		return Failed, err
	}
	n.Mode, n.Name, n.Named, n.Dir = runner.Supervised, o.Node, true, string(k.Dir.run())
	n.Bind, n.GRPC, n.Threads, n.WaitForState = cmp.Or(o.Bind, ":0"), o.GRPC, o.Threads, o.WaitForState
	n.Access, n.Data.CacheBytes = access.Credentials{Secret: o.Secret}, allData
	if err := n.ResolveInterfaces(); err != nil {
		return Failed, err
	}
	n.PreferPortOf(cmp.Or(last.Ready, &report.Ready{}).Gossip)
	result, err := runner.RunGuest(ctx, n, runner.Guest{
		Invitation: o.Invitation, Bases: basesCache(k.Bases, o), Memory: last.Memory, Probes: k.probes,
		Discover: func() []string { return k.orders.Load().Seeds },
		Met:      func(p agent.Peers) { k.update(func(s *State) { s.Memory = p.Memory }) },
	}, k)
	defer func() { result.Close(ctx) }() // also after an error
	switch {
	case ctx.Err() != nil && result.Finished && result.ModelSHA256 == "": // the other machines are still hashing and scoring
		return "", nil
	case err == nil && result.Finished:
		k.update(func(s *State) { s.Phase = Scoring })
		k.score(ctx, result)
		return Finished, nil
	case result.Stopped:
		return Stopped, nil
	case ctx.Err() != nil:
		return "", nil
	}
	return Failed, err
}

// score computes and stores the scores of a finished run. If that fails, the client computes them.
func (k *keeper) score(ctx context.Context, result runner.Result) {
	if !result.HasScores() {
		return
	}
	o := runner.ScoreOptions{Request: evaluate.Request{Loader: k.Node.Loader}}
	o.Loader.Env.KeepBytes = allData
	o.Progress = func(p evaluate.Progress) {
		k.mu.Lock()
		defer k.mu.Unlock()
		if p.Elapsed > 5*time.Second {
			k.state.Scored = fmt.Sprintf("%s %s: %d of %d%s", p.Doing, p.File, p.Done, p.Total, ui.ETA(p.Left))
		}
	}
	switch card, err := result.Scores(ctx, o); {
	case err == nil || ctx.Err() != nil:
	case card == nil:
		k.warn("cannot score the model: " + err.Error())
	default:
		k.warn("cannot store or share the scores: " + err.Error())
	}
}
