package mirror

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	mathrand "math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/retry"
)

// Config configures a Mirror.
type Config struct {
	Objects Objects
	Keep    int          // number of newest checkpoints to keep per run, as in checkpoint.Policy; 0 keeps all
	Log     *slog.Logger // nil disables logging

	// MayBeAway lets Open and Restore succeed while the service is unreachable or rejects the credentials. Set it if the run has local
	// checkpoints.
	MayBeAway bool

	// Retention says which checkpoints of other runs are removed after each upload. If it is nil, none are.
	Retention Retention
}

// A Retention decides which runs replace others.
type Retention interface {
	// Obsolete returns the checkpoints of other runs that a run replaces. uploaded has the complete checkpoints.
	Obsolete(uploaded *checkpoint.Store, run [32]byte) ([]checkpoint.Entry, error)
}

// Mirror uploads checkpoints to Objects in the background, one at a time. At most one is pending; a newer one replaces it. It is safe
// for concurrent use.
type Mirror struct {
	cfg     Config
	objects Objects
	log     *slog.Logger

	ctx          context.Context // of the uploads
	cancel       context.CancelFunc
	gone         chan struct{}   // closed when the goroutine has exited
	hurry        context.Context // ended by stopRetrying
	stopRetrying context.CancelFunc
	moved        atomic.Int64 // bytes sent so far

	mu      sync.Mutex
	waiting *offer
	closed  bool
	wake    notify.Signal   // waiting or closed has changed
	corrupt map[string]bool // remote checkpoints that Restore found corrupt, by name; they are uploaded again
	trouble error           // why uploads are failing, once that has been reported; otherwise nil

	// Owned by the goroutine, and by Open before it starts.
	probed      bool
	probeName   string    // the same in all attempts, so that a long outage leaves at most one object behind
	conditional bool      // the service supports the conditional write of PutNew
	unpruned    bool      // a pruning error has been logged
	failing     time.Time // when the first upload began that has not succeeded; zero if there is none
	left        *LeftError
}

// offer is a checkpoint to upload.
type offer struct {
	store   *checkpoint.Store
	run     [32]byte
	version uint64
	release func() // allows the store to prune it
}

// LeftError is returned by Close if the newest checkpoint was not uploaded.
type LeftError struct {
	Path string // the local checkpoint
	To   string // URL of the Objects
	Err  error  // from the last attempt
}

func (e *LeftError) Error() string {
	if rejected(e.Err) {
		return fmt.Sprintf("the last checkpoint, %s, was not uploaded to %s: %v", e.Path, e.To, e.Err)
	}
	return fmt.Sprintf("the last checkpoint, %s, was not uploaded to %s; the next start with this directory uploads it: %v", e.Path, e.To, e.Err)
}

// Unwrap returns Err.
func (e *LeftError) Unwrap() error { return e.Err }

const (
	// startTimeout is how long Open and Restore wait for a service that is unreachable or silent.
	// A node of a cluster then tries again.
	startTimeout = 20 * time.Second
	// readTimeout is how long a read that has started is retried.
	readTimeout = 2 * time.Minute
	// reportAfter is how long uploads must fail before a warning is logged. Services are occasionally busy.
	reportAfter = 5 * time.Second
	// remindAfter is the interval between reminders that Close is still waiting.
	remindAfter = 5 * time.Minute
	// stalled is how long an upload may make no progress after the process was asked to stop.
	stalled = 5 * time.Second
)

// awaited is what a node says that it waits for.
const awaited = "the bucket of the checkpoints"

// limitPatience keeps a node that has local checkpoints from waiting for the end of an outage.
func (cfg Config) limitPatience(ctx context.Context) context.Context {
	if cfg.MayBeAway {
		return retry.WithoutPatience(ctx)
	}
	return ctx
}

// The pause between two attempts doubles from firstPause to longestPause.
const firstPause, longestPause = time.Second, 30 * time.Second

func withJitter(pause time.Duration) time.Duration { return pause*3/4 + mathrand.N(pause/2) }

// Open checks that checkpoints can be written to Objects and starts a Mirror. Close stops it.
func Open(ctx context.Context, cfg Config) (*Mirror, error) {
	m := &Mirror{
		cfg: cfg, objects: cfg.Objects, log: cmp.Or(cfg.Log, slog.New(slog.DiscardHandler)),
		gone: make(chan struct{}), wake: notify.NewSignal(), corrupt: map[string]bool{},
	}
	err := retry.Await(cfg.limitPatience(ctx), awaited, func() error {
		wait, probing := retry.NewWait(ctx, m.objects.String(), m.log)
		defer wait.Close()
		return persist(probing, wait, startTimeout, func() error { return m.probe(probing) })
	})
	switch {
	case err == nil:
	case cfg.MayBeAway && ctx.Err() == nil && transient(err):
		m.failing = time.Now()
		m.setTrouble(err)
	default:
		return nil, fmt.Errorf("checkpoints can't be written: %w", err)
	}
	m.ctx, m.cancel = context.WithCancel(context.WithoutCancel(retry.WithoutPatience(ctx)))
	m.hurry, m.stopRetrying = context.WithCancel(context.Background())
	m.objects = watchedObjects{cfg.Objects, m} // the probe above has its own limit
	go m.run()
	return m, nil
}

// probePrefix starts the names of the test objects that probe writes. S3 directory buckets list only prefixes that end with a slash.
const probePrefix = ".probe-access/"

// probe checks that objects can be written, listed and read, and detects whether the service supports conditional writes. It only
// warns if objects can't be deleted, since a run does not depend on that.
func (m *Mirror) probe(ctx context.Context) error {
	m.probeName = cmp.Or(m.probeName, probePrefix+rand.Text())
	name := m.probeName
	text := []byte("dlnode tries whether it can write here\n")
	first := m.objects.PutNew(ctx, name, text)
	if first != nil && !errors.Is(first, fs.ErrExist) {
		// The service may have rejected only the condition.
		if err := m.put(ctx, name, text); err != nil {
			return err
		}
	}
	again := first
	if !errors.Is(first, fs.ErrExist) {
		again = m.objects.PutNew(ctx, name, text)
	}
	isUndecided := retry.IsTransient(retry.Classify(again))
	if isUndecided && first == nil {
		return again
	}
	m.conditional = errors.Is(again, fs.ErrExist)
	probes, err := m.objects.List(ctx, probePrefix)
	if err != nil {
		return err
	}
	r, _, unread := m.objects.Get(ctx, name, 0)
	if unread == nil {
		unread = r.Close()
	}
	for _, o := range probes {
		if o.Name == name || time.Since(o.Modified) > leftover {
			if err := m.objects.Delete(ctx, o.Name); err != nil {
				m.reportUnpruned(err)
			}
		}
	}
	if unread != nil {
		return fmt.Errorf("uploads are verified, which needs the permission to read objects: %w", unread)
	}
	if err := m.objects.DeleteParts(ctx, time.Now().Add(-leftover), ours.MatchString); err != nil {
		m.log.Debug("incomplete multipart uploads can't be removed", "error", err) // some services can't list them
	}
	if isUndecided { // the service may answer every condition so, which must not prevent uploads
		m.log.Debug("conditional writes have failed, and are tried again before the next upload", "error", again)
		return nil
	}
	m.probed = true
	m.log.Info("checkpoints are uploaded to "+m.objects.String(), "conditional_writes", m.conditional)
	return nil
}

func (m *Mirror) reportUnpruned(err error) {
	if !m.unpruned {
		m.log.Warn("old checkpoints can't be removed from "+m.objects.String(), "error", err)
	}
	m.unpruned = true
}

// Offer queues a complete local checkpoint for upload and returns immediately. The store keeps it until it is uploaded or a newer one
// replaces it.
func (m *Mirror) Offer(store *checkpoint.Store, run [32]byte, version uint64) {
	o := &offer{store: store, run: run, version: version, release: store.Hold(store.Path(run, version))}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		o.release()
		return
	}
	if m.waiting != nil {
		m.waiting.release()
	}
	m.waiting = o
	m.wake.Send()
}

// Close waits until the newest checkpoint is uploaded. Once ctx is done, it finishes an upload that is making progress but stops
// retrying. The error is a *LeftError if the checkpoint was not uploaded. Close may be called again.
func (m *Mirror) Close(ctx context.Context) error {
	m.mu.Lock()
	m.closed = true
	m.wake.Send()
	m.mu.Unlock()
	if !m.awaitEnd(ctx) {
		m.stopRetrying()
		m.awaitProgress()
	}
	m.cancel()
	if m.left != nil {
		return m.left
	}
	return nil
}

// awaitEnd waits for the goroutine and periodically logs why. It returns false if ctx is done first.
func (m *Mirror) awaitEnd(ctx context.Context) bool {
	report := time.NewTimer(reportAfter)
	defer report.Stop()
	for {
		select {
		case <-m.gone:
			return true
		case <-ctx.Done():
			return false
		case <-report.C:
			text := "waiting for the last checkpoint to be uploaded to " + m.objects.String() + "; send a signal to stop waiting"
			if err := m.Trouble(); err != nil {
				m.log.Warn(text, "error", err)
			} else {
				m.log.Info(text)
			}
			report.Reset(remindAfter)
		}
	}
}

// Trouble returns the reason why uploads are currently failing, or nil.
func (m *Mirror) Trouble() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.trouble
}

// setTrouble sets the result of Trouble. It logs the first error after a success.
func (m *Mirror) setTrouble(err error) {
	m.mu.Lock()
	isNew := err != nil && m.trouble == nil
	m.trouble = err
	m.mu.Unlock()
	if isNew {
		m.log.Warn("checkpoint uploads are failing; training continues, and uploads are retried",
			"to", m.objects.String(), "error", err)
	}
}

// awaitProgress waits for the goroutine, and cancels the upload once it stalls.
func (m *Mirror) awaitProgress() {
	for before := int64(-1); ; {
		sent := m.moved.Load()
		if sent == before {
			m.cancel()
			<-m.gone
			return
		}
		before = sent
		select {
		case <-m.gone:
			return
		case <-time.After(stalled):
		}
	}
}

// run is the upload goroutine.
func (m *Mirror) run() {
	defer close(m.gone)
	for {
		o := m.take()
		if o != nil {
			m.deliver(o)
			continue
		}
		m.mu.Lock()
		over := m.closed && m.waiting == nil
		m.mu.Unlock()
		if over {
			return
		}
		<-m.wake
	}
}

// take returns the waiting checkpoint, nil if there is none.
func (m *Mirror) take() *offer {
	m.mu.Lock()
	defer m.mu.Unlock()
	o := m.waiting
	m.waiting = nil
	return o
}

// deliver uploads a checkpoint, or a newer one that arrives in the meantime. It retries until that succeeds.
func (m *Mirror) deliver(o *offer) {
	defer func() { o.release() }()
	m.failing = cmp.Or(m.failing, time.Now())
	for n := 0; ; n++ {
		last := m.hurry.Err() != nil
		err := m.upload(m.ctx, o)
		m.left = nil
		if err != nil && !errors.Is(err, errSuperseded) {
			m.left = &LeftError{Path: o.store.Path(o.run, o.version), To: m.objects.String(), Err: err}
		}
		if m.settled(o, err) {
			return
		}
		if lasts := n > 0 && time.Since(m.failing) >= reportAfter; lasts || permanent(err) || m.Trouble() != nil {
			m.setTrouble(err)
		}
		if last || m.ctx.Err() != nil {
			return
		}
		notify.Wait(m.hurry, nil, withJitter(min(firstPause<<min(n, 10), longestPause)))
		if newer := m.take(); newer != nil {
			o.release()
			o = newer
		}
	}
}

// rejected reports whether an upload failed because of the checkpoint itself, so that retrying can't help.
func rejected(err error) bool {
	return errors.Is(err, checkpoint.ErrConflict) || errors.As(err, new(*checkpoint.Damage))
}

// settled reports whether a checkpoint needs no further attempt. If it was not uploaded, settled logs why.
func (m *Mirror) settled(o *offer, err error) bool {
	switch {
	case errors.Is(err, errSuperseded):
		m.log.Debug("skipped the upload of an old checkpoint", "version", o.version, "reason", err)
	case rejected(err):
		m.log.Error("a checkpoint was not uploaded", "to", m.objects.String(), "error", err)
	case err != nil:
		return false
	}
	if m.Trouble() != nil {
		m.log.Info("checkpoint uploads have resumed", "to", m.objects.String(),
			"after", time.Since(m.failing).Round(time.Second))
	}
	m.failing = time.Time{}
	m.setTrouble(nil)
	return true
}
