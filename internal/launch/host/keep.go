package host

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os/exec"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/train"
)

// Config describes a machine.
type Config struct {
	Dir   Dir            // for Serve on a host, the parent of all such directories
	Bases string         // the directory that caches published weights for later runs, or ""
	Node  runner.Options // the node's options that come from this process; the rest come from the orders
	Log   *slog.Logger

	// Stay makes Keep wait for orders, also after it has carried them out. It is for a process that a supervisor would restart.
	Stay bool
	// Keeper returns the command that calls Keep. It is nil if a supervisor starts that command.
	Keeper func(Dir) *exec.Cmd
	// Mortal is true if the end of the client's login may end that command.
	Mortal bool
	// Reached is the IP address at which the client has reached this machine, if that is known.
	Reached string
}

// Keep carries out the orders in a directory until its node has ended, the orders are gone, or ctx ends.
func Keep(ctx context.Context, cfg Config) (err error) {
	log, flush := repeat.Logger(cfg.Log)
	defer flush()
	cfg.Log = log
	k := &keeper{Config: cfg}
	if k.probes, err = runner.ServeHealth(cfg.Node.Health, log); err != nil {
		return err
	}
	defer k.probes.Close()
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
	probes *agent.Health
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
	phase := Stopped
	if !o.Stop {
		phase, err = o.work().run(training, k, o, last)
	}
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
		holds := o.work().holds(k)
		k.update(func(state *State) {
			state.Holds = holds
			s = *state
		})
		if o.Stop && !o.work().stop(ctx, o, s, k.warn) {
			leave()
		}
	}
}
