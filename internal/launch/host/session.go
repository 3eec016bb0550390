package host

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/inbox"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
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
	inMemory atomic.Bool // as in keeperView, when the latest copy began

	copying sync.Mutex // held while a checkpoint is copied for the running node, and while the directory is deleted

	mu        sync.Mutex // held by the calls that change the directory
	abortSeed func()
	served    string           // the ID of the run that has had the directory; the session does not undo its removal
	ordered   bool             // the client has given orders; a client that only looks starts no keeper
	unstored  *Orders          // orders that could not be stored, as on a full disk; each poll tries again
	exited    chan struct{}    // closed when this session's latest guard exits; nil if it has started no guard
	deaths    supervise.Deaths // of those guards
	gaveUp    error            // why no further guard is started; read only while none runs
	heard     time.Time        // the latest State.Heard, which a full disk does not record
	heardAt   time.Time        // from when the silence after it counts
	relay     *inbox.Relay     // nil until a client has offered a feed
	siblings  []Sibling
	listedAt  time.Time // when siblings was read
}

var errRemoved = errors.New("the run was removed from it")

// poll stores new orders, starts the keeper if they require a node, and returns a Report.
func (s *session) poll(ctx context.Context, p Poll) (Report, error) {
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
		return Report{}, err
	}
	r, lingers, err := s.report(ctx, p, o)
	if err != nil {
		return r, err
	}
	switch {
	case o == nil && s.served == p.ID:
		failure = errRemoved
	case o == nil:
	case failure != nil && r.Active:
		if !s.tellKeeper(ctx, given) {
			r.Stuck = cmp.Or(r.Stuck, failure.Error())
		}
	case failure != nil && r.Resumable() && r.Resumes < given.Resumes && !given.Stop:
		r.Phase = "" // the node should run again, but can't
	case failure != nil || r.Active || !o.needNode(r.State):
	case lingers != "":
		failure = errors.New(lingers)
	case s.Child != nil && s.ordered:
		failure = s.startGuard()
	}
	if p.HasFeed && r.Active {
		if err := s.relayFeed(ctx); err != nil { // the node then asks the other nodes
			r.Stuck = cmp.Or(r.Stuck, "cannot pass the feed to its node: "+err.Error())
		}
	}
	if failure != nil && !r.Active && !r.Phase.Ended() {
		r.Phase, r.Error = Failed, failure.Error()
		if o != nil && lingers == "" {
			r.Lost = s.Dir.lostBy(o, State{})
		}
	}
	return r, nil
}

// tellKeeper passes on orders that could not be stored, and returns false if the node will not follow them. A keeper
// that answers late is no failure: the next poll asks again, and reports a lasting silence.
func (s *session) tellKeeper(ctx context.Context, o *Orders) bool {
	if !o.Stop && !o.Hold {
		return false
	}
	err := s.Dir.askKeeper(ctx, keeperLeave, o.Stop, nil)
	return err == nil || errors.Is(err, context.DeadlineExceeded)
}

// report describes the directory. o is its orders, or nil. lingers is as in keeperView.
func (s *session) report(ctx context.Context, p Poll, o *Orders) (r Report, lingers string, err error) {
	if r.Siblings, err = s.findSiblings(ctx, p.ID, o); o == nil || err != nil {
		r.Absent = true
		return r, "", err
	}
	r.Resumes = o.Resumes
	r.Seeded = files.Exists(s.Dir.seededMark())
	r.Transfer = *cmp.Or(s.transfer.Load(), &Transfer{})
	seen, err := s.Dir.observe(ctx, o, p.Offset)
	if err != nil {
		return r, "", err
	}
	r.State, r.Lines = seen.State, seen.Lines
	r.Active, r.Stuck = seen.active, seen.State.Waits
	r.Progress = r.agedProgress()
	if silence := s.silence(seen); silence >= Silence {
		r.Silent, r.Stuck = true, "its node has not answered for "+ui.Span(silence)
	}
	if r.Ready != nil && r.Phase == Running {
		r.Addrs = s.addresses(o, r.Ready.Gossip)
	}
	if r.Saved, err = s.Dir.results(o, r.State); err != nil {
		return r, "", err
	}
	if r.Offers, err = listOffers(s.Dir.run(), o); err != nil {
		return r, "", err
	}
	r.Former, err = files.ReadOptionalJSON[[]string](s.Dir.formerFile())
	return r, seen.Lingers, err
}

// silence returns for how long a node that has not ended has given no sign of life.
func (s *session) silence(seen observation) time.Duration {
	heard := seen.State.Heard
	if heard.IsZero() || seen.State.Phase.Ended() {
		s.heard = time.Time{}
		return 0
	}
	if heard.After(s.heard) {
		s.heard, s.heardAt = heard, heard
		// The file may be that of a dead keeper whose successor is starting, or of a host with another clock.
		if !seen.listens {
			s.heardAt = time.Now()
		}
	}
	return time.Since(s.heardAt)
}

// agedProgress returns the progress, with its age unless it is current.
func (s State) agedProgress() *report.Progress {
	if s.Progress == nil || s.Progressed.IsZero() {
		return s.Progress
	}
	return new(s.Progress.Aged(time.Since(s.Progressed)))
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
	// This waits for the node to leave and for other clients, and keeps a new node from starting.
	lock, err := s.Dir.lockUnlessLingering(ctx)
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
	lock, err := s.endNode(ctx, o, r.UpTo)
	if errors.As(err, new(lingerError)) { // the keeper has a later state in memory
		return false, nil
	} else if err != nil {
		return errors.Is(err, fs.ErrNotExist), files.IgnoreMissing(err)
	}
	defer lock.Close()
	if o != nil && r.UpTo != Everything {
		if saved, err := o.work().saved(s.Dir.run(), o); err != nil || saved.Newest > r.UpTo {
			return false, err
		}
	}
	s.served = r.ID
	s.copying.Lock() // the end of the node cancels its copy
	defer s.copying.Unlock()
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

// endNode makes the node leave for a Removal, and returns the directory's lock. o is the current orders, or nil.
func (s *session) endNode(ctx context.Context, o *Orders, upTo uint64) (io.Closer, error) {
	released := s.Dir.askKeeper(ctx, keeperRelease, upTo, nil) == nil
	lock, err := s.Dir.pause(ctx, o)
	if !errors.Is(err, errNotOrdered) {
		return lock, err
	}
	if !released && upTo == Everything { // a node also leaves without orders
		released = files.Remove(s.Dir.ordersFile()) == nil
	}
	if !released {
		return nil, err
	}
	return s.Dir.awaitNode(ctx)
}

// guardRestarts is small, since each guard has restarted its node several times.
const guardRestarts = 2

// startGuard starts the Guard process, which outlives this process, unless that is still running.
func (s *session) startGuard() error {
	if s.exited != nil && !notify.Closed(s.exited) {
		return nil
	}
	if s.gaveUp != nil {
		return s.gaveUp
	}
	guard, err := s.startChild()
	if err != nil {
		return err
	}
	began, exited := time.Now(), make(chan struct{})
	s.exited = exited
	go func() {
		defer close(exited)
		if err := guard.Wait(); err != nil { // it has died, or could not record the end of its node
			if _, again := s.deaths.Add(time.Since(began), guardRestarts); !again {
				s.gaveUp = errors.New(s.Dir.deathText(s.deaths, err))
			}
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
	seen, err := s.Dir.observe(ctx, o, noLines)
	state := seen.State
	if err != nil || state.Phase == "" {
		return nil, err
	}
	if state.Phase == Running && state.Ready != nil && state.Ready.GRPC != "" {
		client, err := access.Credentials{Secret: o.Secret}.Client()
		if err != nil {
			return nil, err
		}
		defer client.Close()
		status, err := client.NodeStatus(ctx, state.Ready.GRPC)
		if err == nil {
			client.AddDevices(ctx, status)
		}
		return status, err
	}
	if state.Phase == Failed {
		return nil, errors.New(state.Error)
	}
	status := &train.Status{Ready: report.Ready{Node: o.Node}}
	status.Progress = *cmp.Or(state.agedProgress(), &report.Progress{})
	switch state.Phase {
	case Running:
		status.State = "starting"
		if state.Ready != nil {
			status.State = "training"
		}
	case Scoring:
		status.State, status.Progress.Waiting = "finished", "the scores of the final model"
	default:
		status.State = string(state.Phase)
		status.Progress.Waiting = "'dlnode stop', or the command that started it, to fetch the result"
	}
	return status, nil
}

// maxLines limits Report.Lines, in bytes.
const maxLines = 4 << 20

// MayHaveMoreLines reports whether the limit on Lines may have left some for the next report.
func (r Report) MayHaveMoreLines() bool { return len(r.Lines) > maxLines/2 }

// wholeLines returns the complete lines of a file and of the text that it still lacks, starting at a byte offset.
func wholeLines(path string, unwritten []byte, offset int64) ([]byte, error) {
	text, _, err := readContinued(path, unwritten, offset, maxLines)
	return text[:bytes.LastIndexByte(text, '\n')+1], err
}

// readContinued reads at most length bytes of a file that some unwritten text continues, and returns the size of both.
func readContinued(path string, unwritten []byte, offset int64, length int) (part []byte, size int64, err error) {
	if info, err := os.Stat(path); err == nil {
		size = info.Size()
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, 0, err
	}
	if offset < size && length > 0 {
		part, err = pull.ReadPart(path, offset, int(min(size-offset, int64(length))))
	}
	if skipped := offset + int64(len(part)) - size; skipped >= 0 && skipped < int64(len(unwritten)) {
		rest := unwritten[skipped:]
		part = append(part, rest[:min(len(rest), length-len(part))]...)
	}
	return part, size + int64(len(unwritten)), err
}

// lastLine returns the last line of a log.
func lastLine(path string) string {
	text, err := files.ReadStored(path, files.MaxJSON)
	if err != nil {
		return err.Error()
	}
	text = bytes.TrimSpace(text)
	return string(text[bytes.LastIndexByte(text, '\n')+1:])
}
