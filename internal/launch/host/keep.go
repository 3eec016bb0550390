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

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/devices"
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
	// Child returns the next command in the chain from Serve through Guard to Keep. It is nil in a pod, whose supervisor
	// starts the command that calls Keep.
	Child func(Dir) *exec.Cmd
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
		pause := 2 * pollInterval
		if k.releasedUpTo.Swap(nil) != nil { // the orders may still require a node, but Serve is about to delete them
			pause = 2 * keeperPatience
		}
		if !notify.Wait(ctx, nil, pause) {
			return nil
		}
	}
}

// keeper holds the state of one call of Keep. It is the runner.Reporter of the nodes that it starts.
type keeper struct {
	Config
	probes  *agent.Health
	orders  atomic.Pointer[Orders]       // as last read
	unsaved atomic.Pointer[unsavedState] // nil unless the disk has rejected the node's last checkpoint

	// These come from the socket, and apply to the current node.
	toldToStop, toldToHold atomic.Bool
	releasedUpTo           atomic.Pointer[uint64]

	mu        sync.Mutex
	state     State
	lingers   string // as in keeperView
	unwritten []byte // what lines.jsonl lacks

	unjournaled []byte // what the journal of the ended node lacks
}

// carryOut runs a node if the orders require it.
func (k *keeper) carryOut(ctx context.Context) error {
	return k.whilePending(ctx, func(o *Orders, last State) error {
		k.orders.Store(o)
		k.toldToStop.Store(false)
		k.toldToHold.Store(false)
		first := State{Phase: Running, Attempt: o.Attempt, Memory: last.Memory, Lost: k.Dir.lostBy(o, last)}
		first.PullsFeed = true
		saveErr := k.commit(func(s *State) { *s = first })
		switch stop, err := k.listen(); {
		case err == nil:
			defer stop()
		case saveErr != nil: // no client would learn of the node
			return saveErr
		default:
			k.Config.Log.Warn("cannot listen on a socket, so the node cannot be stopped on a full disk", "error", err)
		}
		err := k.runNode(ctx, o, last)
		k.linger(ctx)
		return err
	})
}

// lostBy returns State.Lost for a run that stops, and whose last keeper has died with a checkpoint in its memory. A run
// that continues computes these steps again.
func (d Dir) lostBy(o *Orders, last State) string {
	if last.Unsaved == nil && files.Exists(d.stopMark(o)) { // the disk may not even have taken the state's description
		return "its node has died during a stop on a full disk, with any steps after its last checkpoint"
	}
	if !o.Stop || last.Unsaved == nil {
		return ""
	}
	if saved, err := o.work().saved(d.run(), o); err == nil && saved.Newest >= last.Unsaved.Newest {
		return ""
	}
	return fmt.Sprintf("step %d was only in the memory of a process that has died", last.Unsaved.Step)
}

// whilePending calls do with the directory's lock, if the orders require a node and no other process runs one.
func (k *keeper) whilePending(ctx context.Context, do func(o *Orders, last State) error) error {
	if o, _, err := k.pending(); o == nil {
		return err
	}
	waiting, cancel := context.WithTimeout(ctx, progressWatch+time.Second) // Serve tests the lock by taking it
	defer cancel()
	lock, err := k.Dir.lock(waiting)
	if errors.Is(err, files.ErrLocked) || errors.Is(err, fs.ErrNotExist) { // the directory is in use, or was removed
		return nil
	} else if err != nil {
		return err
	}
	defer lock.Close()
	o, last, err := k.pending()
	if o == nil {
		return err
	}
	return do(o, last)
}

// runNode does the work of the orders, and enters its end into the state. It returns the failure of a card that
// deserves another try. The process then exits, so that its supervisor restarts the node, and limits the restarts.
func (k *keeper) runNode(ctx context.Context, o *Orders, last State) (cardFailure error) {
	var following sync.WaitGroup
	training, leave := context.WithCancel(ctx)
	working, done := context.WithCancel(context.Background())
	following.Go(func() { k.follow(training, leave) })
	following.Go(func() { k.saveProgress(working) })
	var err error
	phase := Stopped
	if !o.Stop {
		phase, err = o.work().run(training, k, o, last)
	}
	leave()
	done()
	following.Wait()
	if phase == Failed && devices.HasFailed(err) && !devices.IsPermanent(err) {
		k.warn(err.Error())
		phase, err, cardFailure = "", nil, err
	}
	if phase == "" && k.orders.Load().Stop {
		phase = Stopped
	}
	k.update(func(s *State) {
		s.Phase, s.Holds = phase, false
		s.Fatal = errors.As(err, new(*train.FatalError))
		if err != nil {
			s.Error = err.Error()
			k.Config.Log.Error(s.Error)
		}
	})
	return cardFailure
}

// linger returns once the disk has all that the ended node has left, or nobody needs that any more.
func (k *keeper) linger(ctx context.Context) {
	defer k.dropRest()
	needless := false
	err := runner.AwaitDisk(ctx, k.saveRest, func(err error) bool {
		needless = k.Dir.isRemoved() || k.isReleased()
		k.mu.Lock()
		defer k.mu.Unlock()
		k.lingers = err.Error()
		return needless
	})
	if err != nil && !needless {
		k.Config.Log.Error("the process ends before the disk has taken its results", "error", err)
	}
}

// saveRest writes the checkpoint, the journal, the events and the state that are only in memory.
func (k *keeper) saveRest() error {
	if unsaved := k.unsaved.Load(); unsaved != nil {
		if _, _, err := unsaved.Save(checkpoint.OS()); err != nil {
			return fmt.Errorf("step %d is only in its node's memory: %w", unsaved.Snapshot.Step, err)
		}
		k.unsaved.Store(nil)
	}
	return cmp.Or(k.saveJournal(), k.saveLines(nil), k.commit(func(*State) {}))
}

// dropRest forgets what saveRest has not written, so that the next node of a pod does not inherit it.
func (k *keeper) dropRest() {
	k.unsaved.Store(nil)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.lingers = ""
	k.unwritten, k.unjournaled = nil, nil
}

// isReleased reports whether a client that removes the run has all results that are only in the keeper's memory.
func (k *keeper) isReleased() bool {
	upTo, unsaved := k.releasedUpTo.Load(), k.unsaved.Load()
	return upTo != nil && (unsaved == nil || unsaved.Snapshot.Transition <= *upTo)
}

// tellToLeave answers keeperLeave.
func (k *keeper) tellToLeave(stop bool) error {
	switch {
	case !k.orders.Load().work().keepsUnsaved():
		return errors.New("the work continues, since it could not be saved")
	case stop:
		if err := k.Dir.markStop(k.orders.Load()); err != nil {
			k.Config.Log.Warn("cannot record the stop, so a restarted node would continue the run", "error", err)
		}
		k.toldToStop.Store(true)
	default:
		k.toldToHold.Store(true)
	}
	return nil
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

// follow applies changes of the orders until ctx ends. It calls leave to end the node.
func (k *keeper) follow(ctx context.Context, leave func()) {
	for notify.Wait(ctx, nil, followInterval) {
		o, err := k.Dir.orders()
		if err != nil { // the previous orders stay in effect
			k.Config.Log.Debug("cannot read the orders", "error", err)
			o = new(*k.orders.Load())
		}
		if o == nil || o.Hold || k.toldToHold.Load() || k.releasedUpTo.Load() != nil {
			leave()
			return
		}
		o.Stop = o.Stop || k.toldToStop.Load()
		k.orders.Store(o)
		k.mu.Lock()
		s := k.state
		k.mu.Unlock()
		if o.Stop && !o.work().stop(ctx, o, s, k.warn) {
			leave()
		}
	}
}

// awaitTrial implements fleet.Config.Unsaved. A trial is given up only once its search is discarded.
func (k *keeper) awaitTrial(ctx context.Context, reason string) {
	defer k.update(func(s *State) { s.Waits = "" }) // another trial that waits enters its reason again
	for waits := true; waits; waits = notify.Wait(ctx, nil, followInterval) {
		k.update(func(s *State) { s.Waits = reason })
		if upTo := k.releasedUpTo.Load(); upTo != nil && *upTo == Everything || k.Dir.isRemoved() {
			return
		}
	}
}

// saveProgress saves the state regularly, until ctx ends.
func (k *keeper) saveProgress(ctx context.Context) {
	for notify.Wait(ctx, nil, followInterval) {
		independent := k.orders.Load().work().independent(k)
		k.update(func(s *State) { s.Holds = independent })
	}
}
