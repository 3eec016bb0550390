package inbox

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
)

// Config describes the node of an Inbox.
type Config struct {
	Checkpoints string // its directory
	// IsGuest is true for the node of a host or of "dlnode join". No writer uses its directory, whatever that contains.
	IsGuest bool
	// Peers returns a Source for the [Inbox.Answer] of each other node, in the order in which to try them.
	Peers func() []Source
	Log   *slog.Logger
}

// A route finds the shortest way to the writer's files. It is safe for concurrent use.
type route struct {
	store *Store // nil for a guest
	relay *relayClient
	peers func() []Source
	log   *slog.Logger
	flush func() // of log

	mu           sync.Mutex
	failingSince time.Time // zero if the last try has reached the writer
}

func newRoute(cfg Config) *route {
	r := &route{relay: newRelayClient(cfg.Checkpoints), peers: cfg.Peers}
	if !cfg.IsGuest {
		r.store = NewStore(cfg.Checkpoints)
	}
	r.log, r.flush = repeat.Logger(cfg.Log)
	return r
}

func (r *route) close() {
	r.relay.client.CloseIdleConnections()
	r.flush()
}

// isWithWriter reports whether the writer's store is in the node's directory.
func (r *route) isWithWriter() bool { return r.store != nil && files.Exists(r.store.dir) }

// Answer passes on the request of another node. It asks no third node, so no request goes in a circle.
func (r *route) Answer(ctx context.Context, request string) ([]byte, error) {
	switch {
	case r.isWithWriter():
		return r.store.Answer(ctx, request)
	case r.relay.isOffered():
		return r.relay.ask(ctx, request)
	}
	return nil, errors.New("this node has no connection to the writer of the feed")
}

// AskCheckpoint is the request by which a node makes the process with its relay copy the writer's newest checkpoint.
const AskCheckpoint = "checkpoint"

// CopyCheckpoint brings the writer's newest checkpoint into the node's directory, if the node has a relay.
func (r *route) CopyCheckpoint(ctx context.Context) error {
	if !r.relay.isOffered() {
		return nil
	}
	_, err := r.relay.askWithin(ctx, AskCheckpoint, checkpointLimit)
	return err
}

const (
	// readsOfInvalid is how often something is read before it counts as invalid. Only a copy may have been corrupt.
	readsOfInvalid = 3
	// warnAfter is longer than gossip takes to drop a node that has died.
	warnAfter = 30 * time.Second
)

// try calls read with the first origin that works. It returns an error only if another try cannot help. If it cannot
// reach the writer, it returns nil after a pause.
func (r *route) try(ctx context.Context, read func(origin) error) error {
	if r.isWithWriter() {
		return read(r.store)
	}
	sources := r.peers()
	if r.relay.isOffered() {
		sources = slices.Insert(sources, 0, r.relay.ask)
	}
	var failures, invalid error
	for _, from := range sources {
		err := r.readPatiently(from, read)
		switch {
		case err == nil || errors.Is(err, batches.ErrDeleted):
			r.noteFailure(nil)
			return err
		case errors.As(err, new(invalidError)):
			invalid = err
		default:
			failures = errors.Join(failures, err)
		}
	}
	if invalid == nil && notify.Wait(ctx, nil, longestAwait) {
		r.noteFailure(failures)
	}
	return invalid
}

// readPatiently calls read again while what it gets is invalid.
func (r *route) readPatiently(from Source, read func(origin) error) error {
	first := read(from)
	err := first
	for reads := 1; reads < readsOfInvalid && errors.As(err, new(invalidError)); reads++ {
		if err = read(from); err == nil {
			r.log.Warn("a copy of a batch of the feed was corrupt, and was copied again", "error", first)
		}
	}
	return err
}

// noteFailure records the outcome of a try, and warns if all tries have failed for long.
func (r *route) noteFailure(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		r.failingSince = time.Time{}
	case r.failingSince.IsZero():
		r.failingSince = time.Now()
	case time.Since(r.failingSince) > warnAfter:
		r.log.Warn("cannot reach the writer of the feed; retrying", "error", err)
	}
}
