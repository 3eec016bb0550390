package host

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/proc"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// A session serves one directory to one client.
type session struct {
	Config
	parent   Dir // has the directories of the other nodes and runs; "" in a pod
	client   Peer
	transfer atomic.Pointer[Transfer]
	copied   openCheckpoint
	crashes  atomic.Int32 // how many of this session's keepers have died

	mu        sync.Mutex // held by the calls that change the directory
	abortSeed func()
	served    string        // the ID of the run that has had the directory; the session does not undo its removal
	ordered   bool          // the client has given orders; a client that only looks starts no keeper
	unstored  *Orders       // orders that could not be stored, as on a full disk; each poll tries again
	exited    chan struct{} // closed when this session's latest keeper exits; nil if it has started no keeper
	siblings  []Sibling
	listedAt  time.Time // when siblings was read
}

// poll stores new orders, starts the keeper if they require a node, and returns a Report.
func (s *session) poll(ctx context.Context, p Poll) (r Report, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var failure error
	given := cmp.Or(p.Orders, s.unstored)
	s.unstored = nil
	if given != nil {
		if failure = s.store(ctx, *given); failure != nil {
			s.unstored, failure = given, fmt.Errorf("cannot store its orders: %w", failure)
		}
	}
	o, err := s.Dir.ordersOf(p.ID)
	if err != nil {
		return r, err
	}
	if r, err = s.report(p, o); err != nil {
		return r, err
	}
	switch {
	case o == nil && s.served == p.ID:
		failure = errors.New("the run was removed from it")
	case o == nil:
	case failure != nil && given.Stop && r.Active: // the keeper cannot see the order
		o.work().stop(ctx, o, r.State, func(text string) { s.Log.Warn(text) })
	case failure == nil && !r.Active && o.needNode(r.State) && s.Keeper != nil && s.ordered:
		failure = s.startKeeper()
	}
	if failure != nil && !r.Active && !r.Phase.Ended() {
		r.Phase, r.Error = Failed, failure.Error()
	}
	return r, nil
}

// report describes the directory. o is its orders, or nil.
func (s *session) report(p Poll, o *Orders) (r Report, err error) {
	if r.Siblings, err = s.findSiblings(p.ID, o); o == nil || err != nil {
		r.Absent = true
		return r, err
	}
	r.Resumes, r.Seeded, r.Transfer = o.Resumes, files.Exists(s.Dir.seededMark()), *cmp.Or(s.transfer.Load(), &Transfer{})
	if r.State, r.Active, err = s.Dir.liveState(o); err != nil {
		return r, err
	}
	if r.Ready != nil && r.Phase == Running {
		r.Addrs = s.addresses(o, r.Ready.Gossip)
	}
	if r.Saved, err = o.work().saved(s.Dir.run(), o); err != nil { // after the state, so that an ended node has saved
		return r, err
	}
	if r.Former, err = files.ReadOptionalJSON[[]string](s.Dir.formerFile()); err != nil {
		return r, err
	}
	r.Lines, err = wholeLines(s.Dir.linesFile(), p.Offset)
	return r, err
}

// store merges new orders into the directory's orders. Several clients may give orders, so a stop changes nothing else,
// creates no directory, and prevails over other orders.
func (s *session) store(ctx context.Context, o Orders) error {
	old, err := s.Dir.ordersOf(o.ID)
	if err != nil || (old == nil && s.served == o.ID) {
		return err
	}
	s.ordered = true
	if old != nil {
		o.Resumes = max(o.Resumes, old.Resumes)
	}
	switch {
	case old == nil && o.Stop:
		s.abortSeed()
		return nil
	case old == nil:
		err = os.MkdirAll(string(s.Dir), 0o700)
	case o.Stop || (old.Stop && o.Resumes == old.Resumes):
		s.abortSeed()
		old.Stop, old.Hold, old.Resumes = true, false, o.Resumes
		if !o.Stop { // a node that has failed is tried again, and tells this client of the stop
			old.Attempt = o.Attempt
		}
		return s.Dir.writeOrders(old)
	case o.Settings != old.Settings || o.Resumes > old.Resumes:
		lock, err := s.Dir.pause(context.WithoutCancel(ctx), old) // the node restarts also if the client dies meanwhile
		if err != nil {
			return err
		}
		defer lock.Close()
		if state, err := s.Dir.state(old); err == nil && state.Resumable() && o.Resumes > old.Resumes {
			if err := files.Remove(s.Dir.stateFile()); err != nil {
				return err
			}
		}
	}
	if err != nil {
		return err
	}
	if err := s.copyLedger(ctx, &o); err != nil {
		return fmt.Errorf("the ledger: %w", err)
	}
	if err := s.Dir.writeOrders(&o); err != nil {
		return err
	}
	s.served = o.ID
	return nil
}

// seed copies the run from the client.
func (s *session) seed(ctx context.Context, seed Seed) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.mu.Lock()
	s.abortSeed = cancel
	err := s.store(ctx, *seed.Orders)
	s.mu.Unlock()
	if err != nil {
		return fmt.Errorf("cannot store its orders: %w", err)
	}
	lock, err := s.Dir.lock(ctx) // waits for the node to leave and for other clients, and keeps a new node from starting
	if err != nil {
		return err
	}
	defer lock.Close()
	defer debug.FreeOSMemory() // the node's process needs this memory
	defer s.transfer.Store(nil)
	if err := seed.Orders.work().seed(ctx, s, seed); err != nil {
		return err
	}
	return files.Replace(s.Dir.seededMark(), nil)
}

func (s *session) show(t Transfer) { s.transfer.Store(&t) }

// remove ends the node, and deletes the directory unless its results are later than the client knows.
func (s *session) remove(ctx context.Context, r Removal) (gone bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, err := s.Dir.ordersOf(r.ID)
	if err != nil {
		return false, err
	}
	s.abortSeed()
	s.copied.close()
	if o == nil {
		s.served = r.ID // orders may still be on their way
	}
	ctx = context.WithoutCancel(ctx)
	lock, err := s.Dir.pause(ctx, o)
	discard := r.UpTo == math.MaxUint64
	if errors.Is(err, errNotOrdered) && discard && files.Remove(s.Dir.ordersFile()) == nil { // a node also leaves without orders
		lock, err = s.Dir.awaitNode(ctx)
	}
	if err != nil {
		return errors.Is(err, fs.ErrNotExist), files.IgnoreMissing(err)
	}
	defer lock.Close()
	if o != nil && !discard {
		if saved, err := o.work().saved(s.Dir.run(), o); err != nil || saved.Newest > r.UpTo {
			return false, err
		}
	}
	s.served = r.ID
	// The orders outlast the data, since a run is listed by its orders.
	for _, path := range []string{s.Dir.seededMark(), string(s.Dir.run()), s.Dir.pieces(), s.Dir.ordersFile()} {
		if err := files.RemoveAll(path); err != nil {
			return false, err
		}
	}
	if s.exited != nil {
		notify.Wait(ctx, s.exited, leaveLimit)
	}
	return true, errors.Join(lock.Close(), files.RemoveAll(string(s.Dir)))
}

// maxCrashes is how often a session restarts a keeper that dies.
const maxCrashes = 3

// startKeeper starts the Keep process, which outlives this process, unless it is already starting.
func (s *session) startKeeper() error {
	if s.exited != nil && !notify.Closed(s.exited) {
		return nil
	}
	if s.crashes.Load() >= maxCrashes {
		return fmt.Errorf("its node has died %d times, perhaps for lack of memory or disk space; its log ends with: %s", maxCrashes, lastLine(s.Dir.logFile()))
	}
	log, err := os.OpenFile(s.Dir.logFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close() // the keeper has its own descriptor
	keeper, exited := s.Keeper(s.Dir), make(chan struct{})
	keeper.Stderr = log
	proc.Detach(keeper)
	if err := keeper.Start(); err != nil {
		return err
	}
	s.exited = exited
	go func() {
		defer close(exited)
		if keeper.Wait() != nil {
			s.crashes.Add(1)
		}
	}()
	return nil
}

// addresses returns the addresses at which other machines may reach a node. Before the node's first contact, it can
// only guess which network the machines share.
func (s *session) addresses(o *Orders, gossip string) []string {
	_, port, err := net.SplitHostPort(gossip)
	reached, parseErr := netip.ParseAddr(s.Reached)
	if err != nil || parseErr != nil || reached.IsLoopback() || access.HostOf(o.Bind) != "" {
		return []string{gossip}
	}
	return slices.Compact([]string{gossip, net.JoinHostPort(reached.Unmap().String(), port)})
}

// status returns the status of the node, if there is a node.
func (s *session) status(ctx context.Context) (*train.Status, error) {
	o, err := s.Dir.orders()
	if o == nil {
		return nil, err
	}
	state, _, err := s.Dir.liveState(o)
	if err != nil || state.Phase == "" {
		return nil, err
	}
	if state.Phase == Running && state.Ready != nil && state.Ready.GRPC != "" {
		client, err := access.Credentials{Secret: o.Secret}.Client()
		if err != nil {
			return nil, err
		}
		defer client.Close()
		return client.NodeStatus(ctx, state.Ready.GRPC)
	}
	if state.Phase == Failed {
		return nil, errors.New(state.Error)
	}
	status := &train.Status{Ready: report.Ready{Node: o.Node}, Progress: *cmp.Or(state.Progress, &report.Progress{})}
	switch state.Phase {
	case Running:
		status.State = "starting"
		if state.Ready != nil {
			status.State = "training"
		}
	case Scoring:
		status.State, status.Progress.Waiting = "finished", "the scores of the final model"
	default:
		status.State, status.Progress.Waiting = string(state.Phase), "'dlnode train' or 'dlnode stop' to fetch the result"
	}
	return status, nil
}

// maxLines limits Report.Lines, in bytes.
const maxLines = 4 << 20

// wholeLines returns the complete lines of a file, starting at a byte offset.
func wholeLines(path string, offset int64) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil || info.Size() <= offset {
		return nil, files.IgnoreMissing(err)
	}
	text, err := pull.ReadPart(path, offset, int(min(info.Size()-offset, maxLines)))
	return text[:bytes.LastIndexByte(text, '\n')+1], err
}

// lastLine returns the last line of a log.
func lastLine(path string) string {
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	text = bytes.TrimSpace(text)
	return string(text[bytes.LastIndexByte(text, '\n')+1:])
}
