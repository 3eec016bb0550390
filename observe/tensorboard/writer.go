// Package tensorboard writes the losses, metrics, histograms and images of a run as TensorBoard event files.
//
//	journal ─► losses of steps ──┐
//	Observer.Epoch ─► EpochState ┼─► Writer ─► train/, validation/ ─► events.out.tfevents.*
//	settings, images ────────────┘
//
// A node's files contain each value of the run exactly once, regardless of crashes, recomputed steps and the time at which the node joined.
// To ensure that, a Writer reads per-step losses only from the journal, in order; train.Config.AllLosses makes the journal complete.
// Histograms and images of epochs that this node missed are copied from other nodes before later epochs are written. The next process
// writes whatever a killed one did not.
package tensorboard

import (
	"cmp"
	"context"
	"errors"
	"image"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/train"
)

// Config configures a Writer.
type Config struct {
	Dir string // run directory of a node, which has its journal and receives the event files

	// Name and Settings are for the hyperparameter table, in which all nodes of a run share one row. The values of Settings must be
	// float64, bool or string.
	Name     string
	Settings map[string]any

	// Pictures, if not nil, returns the images of an epoch. It is called for up to twenty evenly spaced epochs that ended on this node.
	Pictures func(train.EpochState) ([]Picture, error)

	// Ask, if not nil, requests the result of Writer.Past from other nodes. Writer.Attach sets it.
	Ask func(ctx context.Context, name string, from int64, use func(node string, answer []byte) (enough bool))

	Log *slog.Logger // receives an error whenever writing begins to fail; optional
}

// Picture is an image that TensorBoard shows for an epoch.
type Picture struct {
	Validation bool // it belongs to the run "validation", not to "train"
	Tag        string
	Image      image.Image
}

// Writer writes event files. It starts when the node is ready. Connect it to a node like this:
//
//	w := tensorboard.New(tensorboard.Config{Dir: cfg.Dir})
//	w.Attach(&cfg)
//	result, err := train.Run(ctx, cfg)
//	w.Close(result.Finished)
type Writer struct {
	cfg Config

	mu          sync.Mutex
	journal     *journal.Losses
	changes     int    // Losses.Changes, as far as the logs know
	started     bool   // the logs are open
	fingerprint string // of the run, in hex
	train       *log
	validation  *log
	session     *log      // hyperparameters
	written     time.Time // when the journal was last read
	err         error     // of the last attempt to write

	asking bool             // Epoch is backfilling from other nodes
	news   notify.Broadcast // asking has changed, or an epoch was written

	copied map[int64][]entry // another node's entries for epochs that are not written yet; only Epoch uses it
}

// New returns a Writer. It does not touch any file before the node is ready.
func New(cfg Config) *Writer {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	return &Writer{cfg: cfg, journal: journal.NewLosses(rundir.Dir(cfg.Dir).Journal())}
}

// Attach adds w to the observers of a node. It also makes the node backfill the losses, histograms and images that it has missed from
// other nodes, and serve its own to them.
func (w *Writer) Attach(cfg *train.Config) {
	cfg.AllLosses = true
	cfg.Observers = append(slices.Clip(cfg.Observers), train.Observer{Line: w.Line, Epoch: w.Epoch, Gradients: true})
	hidden := bridge.Of(cfg)
	hidden.SharePast = append(slices.Clip(hidden.SharePast), func(past *agent.Past) {
		w.cfg.Ask = past.Ask
		past.Tell(pastName, w.Past)
	})
}

// writeEvery is the interval at which the journal is read.
const writeEvery = time.Second

// Line receives a report of the node, as train.Observer.Line. About once a second, it writes the new losses.
func (w *Writer) Line(l train.Line) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l.Ready != nil {
		w.setRun(l.Ready.Trajectory)
	}
	if l.Ready != nil || w.tried() && time.Since(w.written) >= writeEvery {
		w.do(w.addLosses)
	}
}

// setRun sets the fingerprint. It changes if the node restarts to join another run, which may have a new journal.
func (w *Writer) setRun(fingerprint string) {
	if w.fingerprint != "" && fingerprint != "" && w.fingerprint != fingerprint {
		w.rereadJournal()
	}
	w.fingerprint = fingerprint
}

// rereadJournal makes addLosses read the journal from its start, and open the logs again.
func (w *Writer) rereadJournal() {
	w.journal, w.changes = journal.NewLosses(rundir.Dir(w.cfg.Dir).Journal()), -1
}

// tried reports whether there was an attempt to write, so that the node is ready.
func (w *Writer) tried() bool { return w.started || w.err != nil }

// do calls a function that adds events, and writes them. It logs when that begins to fail, and when it works again.
func (w *Writer) do(add func() error) {
	err := add()
	if err == nil {
		err = w.flush()
	}
	if err != nil && w.err == nil {
		w.cfg.Log.Error("event files for TensorBoard cannot be written; training continues, and writing is retried", "error", err)
	} else if err == nil && w.err != nil {
		w.cfg.Log.Info("event files for TensorBoard are written again")
	}
	w.err = err
}

// flush writes the events of the open logs. The training loss of an epoch marks it as complete, so its log comes last.
func (w *Writer) flush() error {
	for _, l := range []*log{w.session, w.validation, w.train} {
		if err := l.flush(); err != nil {
			return err
		}
	}
	return nil
}

// addLosses adds the losses that are new in the journal. If it succeeds, the logs are open.
func (w *Writer) addLosses() error {
	w.written = time.Now()
	err := w.journal.Update()
	if errors.Is(err, journal.ErrReplaced) { // the node has begun another night
		w.rereadJournal()
		err = w.journal.Update()
	}
	if err != nil {
		return err
	}
	if !w.started || w.changes != w.journal.Changes {
		if err := w.open(math.MaxInt64, math.MaxInt64); err != nil {
			return err
		}
	}
	all := w.journal.All
	for i := w.train.last[batchLoss]; i < int64(len(all)); i++ {
		l := all[i]
		if l.At == 0 && uint64(i) >= w.journal.Searched {
			break // it is still being backfilled
		}
		if l.At > 0 {
			w.train.addScalar(l.At, i+1, batchLoss, l.Value)
		}
	}
	return nil
}

// open opens the logs. It removes the values from the given epoch on, which ended at the given step, and the losses that are not in the
// journal.
func (w *Writer) open(epoch, step int64) (err error) {
	if w.started {
		if err := w.flush(); err != nil { // closing would drop the events
			return err
		}
	}
	if err := w.closeLogs(); err != nil {
		return err
	}
	for _, name := range []string{rundir.TrainEventsName, rundir.ValidationEventsName} {
		if err := files.Root(w.cfg.Dir).CheckLinks(name); err != nil {
			return err
		}
	}
	if w.train, err = openLog(rundir.Dir(w.cfg.Dir).TrainEvents(), func() checker {
		known := w.knownLoss()
		return func(e event) bool {
			if e.tag == batchLoss {
				return known(e)
			}
			return e.step < epoch
		}
	}); err != nil {
		return err
	}
	if w.validation, err = openLog(rundir.Dir(w.cfg.Dir).ValidationEvents(), func() checker {
		return func(e event) bool { return e.step < epoch || isEvaluation(e.tag) && e.step < step }
	}); err != nil {
		return err
	}
	if w.session, err = openLog(w.cfg.Dir, func() checker { return func(event) bool { return true } }); err != nil {
		return err
	}
	w.started, w.changes = true, w.journal.Changes
	now := time.Now().UnixMilli()
	w.session.add(now, 0, startTag, sessionStartInfo(w.cfg.Name+" "+w.fingerprint[:min(len(w.fingerprint), 8)], now, w.cfg.Settings))
	return nil
}

// knownLoss returns a checker of losses: each has to be the next one that the journal has.
func (w *Writer) knownLoss() checker {
	all, next := w.journal.All, int64(1)
	return func(e event) bool {
		for next <= int64(len(all)) && all[next-1].At <= 0 {
			next++
		}
		if next > int64(len(all)) || e.step != next || math.Float32bits(e.scalar) != math.Float32bits(float32(all[next-1].Value)) {
			return false
		}
		next++
		return true
	}
}

// Close writes the remaining events. Call it after train.Run has returned, with Result.Finished.
func (w *Writer) Close(finished bool) {
	defer panics.Log(w.cfg.Log, "the TensorBoard writer")
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.tried() {
		return
	}
	w.do(func() error {
		err := w.addLosses()
		if finished && err == nil {
			now := time.Now().UnixMilli()
			w.session.add(now, 0, endTag, sessionEndInfo(now))
		}
		return err
	})
	if err := w.closeLogs(); err != nil && w.err == nil {
		w.cfg.Log.Error("the last events for TensorBoard may be missing", "error", err)
	}
}

func (w *Writer) closeLogs() error {
	if !w.started {
		return nil
	}
	w.started = false
	err := w.validation.close()
	if err != nil {
		w.train.unsent = nil // or else an incomplete epoch would count as complete
	}
	return errors.Join(err, w.train.close(), w.session.close())
}
