package mirror

import (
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
)

// Config configures a Mirror.
type Config struct {
	Objects Objects
	Keep    int          // number of newest checkpoints of a run to keep there, as in checkpoint.Policy; 0 keeps all
	Log     *slog.Logger // nil discards

	// MayBeAway lets Open and Restore succeed while the service can't be reached or refuses the credentials: the run has checkpoints
	// on the disk.
	MayBeAway bool
}

// Mirror copies checkpoints to Objects in the background, one at a time. At most one waits: a newer one replaces it. It is safe
// for concurrent use.
type Mirror struct {
	cfg     Config
	objects Objects
	log     *slog.Logger

	ctx    context.Context // of the uploads
	cancel context.CancelFunc
	gone   chan struct{} // closed when the goroutine has ended
	hurry  chan struct{} // closed when nothing is to be tried again
	moved  atomic.Int64  // bytes sent so far

	mu      sync.Mutex
	waiting *offer
	closed  bool
	wake    chan struct{}   // has a value if waiting or closed has changed
	damaged map[string]bool // checkpoints in Objects that Restore has found damaged, by name; they are written again
	trouble error           // why uploads fail, once that was reported; nil if they don't

	// Of the goroutine, and of Open before it starts.
	probed      bool
	conditional bool      // the service knows the condition of PutNew
	unpruned    bool      // an error in removing old checkpoints was logged
	failing     time.Time // since when uploads fail; zero if they don't
	reported    bool      // that they fail
	left        *LeftError
}

// offer is a checkpoint that is to be copied.
type offer struct {
	store   *checkpoint.Store
	run     [32]byte
	version uint64
	release func() // lets the store remove it
}

// LeftError is the error of Close if the newest checkpoint was not copied.
type LeftError struct {
	Path string // of the checkpoint, on the disk
	To   string // address of the Objects
	Err  error  // of the last try
}

func (e *LeftError) Error() string {
	if rejected(e.Err) {
		return fmt.Sprintf("the last checkpoint, %s, is not in %s: %v", e.Path, e.To, e.Err)
	}
	return fmt.Sprintf("the last checkpoint is only in %s and not in %s; the next start with this directory copies it: %v", e.Path, e.To, e.Err)
}

// Unwrap returns Err.
func (e *LeftError) Unwrap() error { return e.Err }

const (
	// startPatience is how long Open and Restore wait for a service that can't be reached. A supervisor tries again later.
	startPatience = 20 * time.Second
	// readPatience is how long a read is repeated that has begun.
	readPatience = 2 * time.Minute
	// reportAfter is how long uploads fail before that is reported. Services answer that they are busy every now and then.
	reportAfter = 5 * time.Second
	// remindAfter is the time between two reports that Close still waits.
	remindAfter = 5 * time.Minute
	// stalled is how long an upload may be without progress once the process was asked to stop.
	stalled = 5 * time.Second
)

// pause returns how long to wait after try n, counted from 0: from one second to half a minute, not the same on all nodes.
func pause(n int) time.Duration {
	d := min(30*time.Second, time.Second<<min(n, 10))
	return d*3/4 + mathrand.N(d/2)
}

// Open checks that checkpoints can be written to Objects, and starts a Mirror. Close ends it.
func Open(ctx context.Context, cfg Config) (*Mirror, error) {
	m := &Mirror{
		cfg: cfg, objects: cfg.Objects, log: cfg.Log,
		gone: make(chan struct{}), hurry: make(chan struct{}), wake: make(chan struct{}, 1), damaged: map[string]bool{},
	}
	if m.log == nil {
		m.log = slog.New(slog.DiscardHandler)
	}
	err := repeat(ctx, startPatience, func() error { return m.probe(ctx) })
	switch {
	case err == nil:
	case cfg.MayBeAway && ctx.Err() == nil && mayPass(err):
		m.log.Warn("checkpoints can't be copied now; training goes on, and they are copied when that works again", "to", m.objects, "error", err)
		m.failing, m.reported, m.trouble = time.Now(), true, err
	default:
		return nil, fmt.Errorf("checkpoints can't be written: %w", err)
	}
	m.ctx, m.cancel = context.WithCancel(context.WithoutCancel(ctx))
	go m.run()
	return m, nil
}

// probePrefix begins the names of the objects by which probe tries the service.
const probePrefix = ".probe-"

// probe checks that objects can be written, read and listed, and finds out whether the service knows the condition of PutNew.
func (m *Mirror) probe(ctx context.Context) error {
	name := probePrefix + rand.Text()
	text := []byte("dlnode tries whether it can write here\n")
	first := m.objects.PutNew(ctx, name, text)
	if first != nil && !errors.Is(first, fs.ErrExist) {
		// It may be the condition that is refused.
		if err := m.put(ctx, name, text); err != nil {
			return err
		}
	}
	again := first
	if first == nil {
		if again = m.objects.PutNew(ctx, name, text); again != nil && !errors.Is(again, fs.ErrExist) && !lasting(again) {
			return again
		}
	}
	m.conditional = errors.Is(again, fs.ErrExist)
	probes, err := m.objects.List(ctx, probePrefix)
	if err != nil {
		return err
	}
	for _, o := range probes {
		if o.Name == name || time.Since(o.Modified) > leftover {
			if err := m.objects.Delete(ctx, o.Name); err != nil {
				m.reportUnpruned(err)
			}
		}
	}
	if err := m.objects.DeleteParts(ctx, time.Now().Add(-leftover), ours.MatchString); err != nil {
		m.log.Debug("parts of dead uploads are not removed", "error", err) // a service may not know such a list
	}
	m.probed = true
	m.log.Info("checkpoints are copied to "+m.objects.String(), "conditional_writes", m.conditional)
	return nil
}

func (m *Mirror) reportUnpruned(err error) {
	if !m.unpruned {
		m.log.Warn("old checkpoints can't be removed from "+m.objects.String(), "error", err)
	}
	m.unpruned = true
}

// Offer hands over a checkpoint that is complete on the disk, and returns at once. The store keeps it until it is copied or a newer
// one takes its place.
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
	m.signal()
}

func (m *Mirror) signal() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Close waits until the newest checkpoint is copied. When ctx ends, it finishes an upload that makes progress, but tries no other
// twice. The error is a *LeftError if the checkpoint is not copied. Close may be called again.
func (m *Mirror) Close(ctx context.Context) error {
	m.mu.Lock()
	m.closed = true
	m.signal()
	m.mu.Unlock()
	if !m.awaitEnd(ctx) {
		m.mu.Lock()
		select {
		case <-m.hurry:
		default:
			close(m.hurry)
		}
		m.mu.Unlock()
		m.awaitProgress()
	}
	m.cancel()
	if m.left != nil {
		return m.left
	}
	return nil
}

// awaitEnd waits for the goroutine, and says from time to time why that takes long. It returns false if ctx ends first.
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
			text := "waiting until the last checkpoint is copied to " + m.objects.String() + "; a signal ends that"
			if err := m.Trouble(); err != nil {
				m.log.Warn(text, "error", err)
			} else {
				m.log.Info(text)
			}
			report.Reset(remindAfter)
		}
	}
}

// Trouble returns why checkpoints can't be copied now, nil if they can.
func (m *Mirror) Trouble() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.trouble
}

func (m *Mirror) setTrouble(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.trouble = err
}

// awaitProgress waits for the goroutine, and cancels what it does when nothing is sent any more.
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

func (m *Mirror) hurried() bool {
	select {
	case <-m.hurry:
		return true
	default:
		return false
	}
}

// run is the goroutine of the uploads.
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

// deliver copies a checkpoint, or a newer one that comes meanwhile. It tries until that works.
func (m *Mirror) deliver(o *offer) {
	defer func() { o.release() }()
	for n := 0; ; n++ {
		last := m.hurried()
		err := m.upload(m.ctx, o)
		m.left = nil
		if err != nil && !errors.Is(err, errSuperseded) {
			m.left = &LeftError{Path: o.store.Path(o.run, o.version), To: m.objects.String(), Err: err}
		}
		if m.settled(o, err) {
			return
		}
		m.fails(err)
		if last || m.ctx.Err() != nil {
			return
		}
		select {
		case <-time.After(pause(n)):
		case <-m.hurry:
		}
		if newer := m.take(); newer != nil {
			o.release()
			o = newer
		}
	}
}

// rejected reports whether an upload failed because of the checkpoint itself, so that another try can't help.
func rejected(err error) bool {
	return errors.Is(err, checkpoint.ErrConflict) || errors.As(err, new(*checkpoint.Damage))
}

// settled reports whether a checkpoint needs no further try, and logs why if it was not copied.
func (m *Mirror) settled(o *offer, err error) bool {
	switch {
	case errors.Is(err, errSuperseded):
		m.log.Debug("an old checkpoint is not copied", "version", o.version, "reason", err)
	case rejected(err):
		m.log.Error("a checkpoint is not copied", "to", m.objects, "error", err)
	case err != nil:
		return false
	}
	if m.reported {
		m.log.Info("checkpoints are copied again", "to", m.objects, "after", time.Since(m.failing).Round(time.Second))
	}
	m.failing, m.reported = time.Time{}, false
	m.setTrouble(nil)
	return true
}

// fails reports once that uploads fail.
func (m *Mirror) fails(err error) {
	if m.failing.IsZero() {
		m.failing = time.Now()
	}
	if !m.reported && (lasting(err) || time.Since(m.failing) >= reportAfter) {
		m.reported = true
		m.log.Warn("checkpoints can't be copied now; training goes on, and the newest is copied when that works again", "to", m.objects, "error", err)
	}
	if m.reported {
		m.setTrouble(err)
	}
}
