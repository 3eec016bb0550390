package host

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/proc"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Serve answers a client until its connection ends.
func Serve(ctx context.Context, cfg Config, in io.Reader, out io.Writer) error {
	hello, err := json.Marshal(Hello{Protocol: Protocol, Release: cfg.Node.Version})
	if err == nil {
		_, err = fmt.Fprintf(out, "\n%s%s\n", Greeting, hello)
	}
	if err != nil {
		return err
	}
	s := &session{Config: cfg, opened: make(chan struct{}), abortSeed: func() {}}
	s.client = pipe.Open(ctx, in, out, Silence, s.answer)
	close(s.opened)
	<-s.client.Done()
	return nil
}

// session holds the state of one call of Serve.
type session struct {
	Config
	client   *pipe.Conn
	opened   chan struct{} // closed once client is set
	transfer atomic.Pointer[Transfer]

	mu        sync.Mutex // held by a poll, and by the removal
	abortSeed func()
	removed   bool          // the directory must not be created again
	exited    chan struct{} // closed when this session's latest keeper exits; nil if it has started no keeper
	crashes   atomic.Int32  // how many of this session's keepers have died
}

func (s *session) answer(ctx context.Context, r pipe.Request) ([]byte, error) {
	<-s.opened
	if name, ok := strings.CutPrefix(r.Name, CallFile); ok && filepath.IsLocal(name) {
		return pull.ReadPart(filepath.Join(string(s.Dir.run()), name), r.Offset, r.Length)
	}
	if p, name := pull.Of(r.Name); p == pull.Checkpoints {
		return pull.Answer(s.Dir.run().Checkpoints(), name, r.Offset, r.Length)
	}
	switch r.Name {
	case CallPoll:
		return answerJSON(r, func(p Poll) (any, error) { return s.poll(ctx, p) })
	case CallSeed:
		return answerJSON(r, func(seed Seed) (any, error) { return nil, s.seed(ctx, seed) })
	case CallStatus:
		return answerJSON(r, func(any) (any, error) { return s.status(ctx) })
	case CallRemove:
		return answerJSON(r, func(id string) (any, error) { return nil, s.remove(ctx, id) })
	}
	return nil, fmt.Errorf("unknown call %q", r.Name)
}

// answerJSON answers pipe.Conn.CallJSON.
func answerJSON[T any](r pipe.Request, answer func(T) (any, error)) ([]byte, error) {
	var body T
	if err := json.Unmarshal(r.Body, &body); err != nil {
		return nil, err
	}
	result, err := answer(body)
	if err != nil {
		return nil, err
	}
	return json.Marshal(result)
}

// poll stores new orders, starts the keeper if they require a node, and returns a Report.
func (s *session) poll(ctx context.Context, p Poll) (any, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	o, err := s.Dir.ordersOf(p.ID)
	if p.Orders != nil && err == nil {
		if err := s.copyLedger(ctx, p.Orders); err != nil {
			return nil, fmt.Errorf("cannot store the ledger: %w", err)
		}
		o, err = s.replaceOrders(p.Orders)
	}
	if o == nil || err != nil {
		return Report{}, err
	}
	r := Report{Seeded: files.Exists(s.Dir.seededMark()), Transfer: *cmp.Or(s.transfer.Load(), &Transfer{})}
	if r.State, err = s.liveState(o); err != nil {
		return nil, err
	}
	if r.Phase == "" && o.needNode(r.State) && s.Keeper != nil {
		if err := s.startKeeper(); err != nil {
			r.Phase, r.Attempt, r.Error = Failed, o.Attempt, err.Error()
		}
	}
	if r.Ready != nil && r.Phase == Running {
		r.Addrs = s.addresses(o, r.Ready.Gossip)
	}
	if r.Newest, err = newestVersion(s.Dir.run().Checkpoints(), o.Invitation.Run); err != nil {
		return nil, err
	}
	r.Lines, err = wholeLines(s.Dir.linesFile(), p.Offset)
	return r, err
}

// replaceOrders stores orders and returns them, or returns nil if the run was removed. It never cancels a stop, since
// another command may have requested it.
func (s *session) replaceOrders(o *Orders) (*Orders, error) {
	old, err := s.Dir.ordersOf(o.ID)
	if err != nil || s.removed {
		return nil, err
	}
	o.Stop = o.Stop || old != nil && old.Stop
	o.Hold = o.Hold && !o.Stop
	if o.Stop {
		s.abortSeed()
	}
	text, err := json.Marshal(o)
	if err == nil {
		err = os.MkdirAll(string(s.Dir), 0o700)
	}
	if err != nil {
		return nil, err
	}
	return o, files.ReplaceAs(s.Dir.ordersFile(), text, 0o600, -1)
}

// liveState returns the node's state, or the zero State if the node has not ended and is not running, as after a crash.
func (s *session) liveState(o *Orders) (State, error) {
	kept, err := s.Dir.isKept() // first, since a keeper writes its state before it unlocks
	if err != nil {
		return State{}, err
	}
	state, err := s.Dir.state(o)
	if (!kept || o.Hold) && !state.Phase.Ended() {
		return State{}, err
	}
	return state, err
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
	keeper, exited := s.Keeper(), make(chan struct{})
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
	state, err := s.liveState(o)
	if err != nil || state.Phase == "" {
		return nil, err
	}
	if state.Phase == Running && state.Ready != nil {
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
	case Scoring:
		status.State, status.Progress.Waiting = "finished", "the scores of the final model"
	default:
		status.State, status.Progress.Waiting = string(state.Phase), "'dlnode train' or 'dlnode stop' to fetch the result"
	}
	return status, nil
}

// removeLimit is how long a node may take to leave.
const removeLimit = 2 * time.Minute

// remove ends the node, and deletes this machine's files of the run.
func (s *session) remove(ctx context.Context, id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.Dir.ordersOf(id); err != nil {
		return err
	}
	s.removed = true
	s.abortSeed()
	if err := files.IgnoreMissing(files.Remove(s.Dir.ordersFile())); err != nil || !files.Exists(string(s.Dir)) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, removeLimit)
	defer cancel()
	lock, err := s.Dir.lock(ctx)
	if err != nil {
		return fmt.Errorf("its node has not ended: %w", err)
	}
	if s.exited != nil {
		notify.Wait(ctx, s.exited, 0)
	}
	return errors.Join(lock.Close(), files.RemoveAll(string(s.Dir)))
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
