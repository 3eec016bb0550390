package samples

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// Recorder runs the model of each epoch on some samples, and stores the predictions in the directory of its node.
type Recorder struct {
	path string
	log  *slog.Logger

	wanted func(epoch int, last bool) bool // see LimitAnswers
	before sync.WaitGroup                  // generates the answers before training
	stop   func()                          // cancels that

	turn    sync.Mutex // held while a model runs; it protects the following fields
	panel   *panel     // of the last task; nil before it is needed
	written time.Time  // when the file was written last
	failed  bool       // an error was logged

	findIDs FindIDs     // may be nil
	watched func() bool // see ShowIDs

	// Epochs can be short, so both are throttled to 1 % of a processor in total. The last epoch always has both.
	predictions, matrices throttle

	mu      sync.Mutex // protects results
	results Results
	unsaved bool // some results are not in the file yet
}

const (
	pause        = time.Second // minimum time between two writes of the file
	modelTimeout = time.Minute // time limit for the results of one model, whose samples may come from another node
	wantedPoll   = time.Second / 4
)

// New returns a Recorder for the run directory of a node. It loads the results of an earlier process.
func New(dir string, log *slog.Logger) *Recorder {
	r := &Recorder{path: rundir.Dir(dir).Samples(), log: log, stop: func() {}, predictions: throttle{rest: 200}, matrices: throttle{rest: 200}}
	r.wanted = func(int, bool) bool { return true }
	var err error
	if r.results, err = files.ReadOptionalJSON[Results](r.path); err != nil {
		r.warn(err)
	}
	return r
}

// LimitAnswers makes the Recorder generate the answers of a chat model only when wanted reports true, since that slows
// down training. The answers before training have epoch 0; they are also generated together with the first answers of a
// later epoch. Call it before Begin and Watch.
func (r *Recorder) LimitAnswers(wanted func(epoch int, last bool) bool) { r.wanted = wanted }

// Begin returns a function for train.Observer.Task. For chats, it records the answers before training in the background, unless an
// earlier process has. It stops early when ctx is canceled.
func (r *Recorder) Begin(ctx context.Context) func(*train.Task) {
	return func(t *train.Task) {
		if !isChats(t) {
			return
		}
		r.stop() // stops the recording of an earlier task
		r.before.Wait()
		r.turn.Lock()
		defer r.turn.Unlock()
		reading, cancel := context.WithTimeout(ctx, modelTimeout)
		defer cancel()
		if err := r.choose(reading, t, nil); err != nil { // now, since the datasets may be closed before the answers are complete
			r.warnUnless(reading, err)
			return
		}
		ctx, stop := context.WithCancel(ctx)
		r.stop = stop
		r.before.Go(func() {
			defer panics.Log(r.log, "the example answers")
			for !r.wanted(0, false) {
				if !notify.Wait(ctx, nil, wantedPoll) {
					return
				}
			}
			r.turn.Lock()
			defer r.turn.Unlock()
			r.warnUnless(ctx, r.addInitialAnswers(ctx))
			r.save()
		})
	}
}

// addInitialAnswers adds the answers before training to the prompts of the panel, unless they are known.
func (r *Recorder) addInitialAnswers(ctx context.Context) error {
	if known := r.Results().Of(0); known != nil && slices.EqualFunc(known.Samples, r.panel.previews, sameSample) {
		return nil
	}
	answers, err := r.panel.answers(ctx, *bridge.Of(r.panel.task.InitialState().Predictor()))
	r.add(0, Results{Samples: answers})
	return err
}

// AddScored records what [Results.WithScored] adds. It is called after Close.
func (r *Recorder) AddScored(card *scorecard.Card, saved, epochs int) {
	if len(card.Examples) == 0 {
		return
	}
	r.mu.Lock()
	r.results, r.unsaved = r.results.WithScored(card, saved, epochs), true
	r.mu.Unlock()
	r.save()
}

// Watch returns a function for train.Observer.Epoch. The function stops early when ctx is canceled.
func (r *Recorder) Watch(ctx context.Context) func(train.EpochState) {
	return func(e train.EpochState) {
		if e.Task.Plan.Periods() != nil { // it has no fixed samples that it has not learned
			return
		}
		r.turn.Lock()
		defer r.turn.Unlock()
		if isChats(e.Task) && !r.wanted(e.Epoch.Epoch, e.Last()) {
			return
		}
		now, err := r.ask(ctx, e)
		r.add(e.Epoch.Epoch, now)
		if err == nil {
			err = r.addRestored(ctx, e)
		}
		r.warnUnless(ctx, err)
		if e.Last() || time.Since(r.written) >= pause {
			r.save()
		}
	}
}

// Results returns the current results.
func (r *Recorder) Results() Results {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.results
}

// AddTo adds the results to a run.
func (r *Recorder) AddTo(run *observe.Run) { r.Results().AddTo(run) }

// Inherit adds another node's results for the epochs that this node missed.
func (r *Recorder) Inherit(run observe.Run) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = r.results.join(Results{Classes: run.Classes, Confusion: run.Confused, Samples: run.Samples})
	r.unsaved = r.unsaved || run.Samples != nil
}

// Merge adds the results that other nodes of the run have written.
func (r *Recorder) Merge(others *Files) {
	found, err := others.Read()
	if err != nil {
		r.log.Debug("the live page lacks example predictions of other nodes", "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results = r.results.join(found)
}

// Close writes any unsaved results. Call it after the last epoch.
func (r *Recorder) Close() {
	r.stop()
	r.before.Wait()
	r.save()
	if r.turn.TryLock() { // unless a read of Watch hangs
		r.panel = nil // the results may outlive its task
		r.turn.Unlock()
	}
}

// ask returns the results of an epoch. Without the epoch's model, that is at most the confusion matrix of its validation.
func (r *Recorder) ask(ctx context.Context, e train.EpochState) (now Results, err error) {
	ctx, cancel := context.WithTimeout(ctx, modelTimeout)
	defer cancel()
	if e.Confusion != nil {
		o := output{names: e.Task.ClassNames()}
		now.Classes, now.Confusion = o.classNames(len(e.Confusion)), &observe.Confusion{Counts: e.Confusion}
	}
	if !e.Last() && !r.predictions.due() {
		return now, nil
	}
	m := e.Predictor() // may copy the model
	if m == nil {
		return now, nil
	}
	if err := r.choose(ctx, e.Task, m); err != nil {
		return now, err
	}
	r.addIDs(ctx)
	chats := isChats(e.Task)
	if chats && e.Last() {
		r.log.Info("generating example answers")
	}
	if chats {
		if err := r.addInitialAnswers(ctx); err != nil {
			return now, err
		}
	}
	err = r.predictions.take(func() (err error) {
		now.Samples, err = r.panel.predictions(ctx, m)
		return err
	})
	lacksMatrix := !chats && now.Confusion == nil
	if err == nil && lacksMatrix && (e.Last() || r.matrices.due()) {
		err = r.matrices.take(func() (err error) {
			now.Confusion, now.Classes, err = r.panel.confusion(ctx, m, outputsOf(e.Task, m))
			return err
		})
	}
	return now, err
}

// choose sets the panel, unless it is that of the task.
func (r *Recorder) choose(ctx context.Context, t *train.Task, m *train.Predictor) error {
	if r.panel != nil && r.panel.task == t {
		return nil
	}
	var first *output
	if !isChats(t) {
		first = outputsOf(t, m)[0]
	}
	p, err := newPanel(ctx, t, first)
	if err == nil {
		r.panel = p
	}
	return err
}

// addRestored adds the predictions and the confusion matrix of the best epoch's model, if the run restores it.
func (r *Recorder) addRestored(ctx context.Context, e train.EpochState) error {
	m, epoch := e.Restored()
	if m == nil || r.panel == nil || epoch == e.Epoch.Epoch {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, modelTimeout)
	defer cancel()
	predicted, err := r.panel.predictions(ctx, m)
	if err != nil {
		return err
	}
	predicted.Epoch = epoch
	restored := Results{Samples: predicted, Restored: epoch}
	if counts := bridge.Of(&e).RestoredConfusion(); counts != nil {
		restored.RestoredConfusion = &observe.Confusion{Counts: counts}
	} else if !isChats(e.Task) {
		restored.RestoredConfusion, _, err = r.panel.confusion(ctx, m, outputsOf(e.Task, m))
	}
	if restored.RestoredConfusion != nil {
		restored.RestoredConfusion.Epoch = epoch
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results, r.unsaved = r.results.join(restored), true
	return err
}

// add adds the results of an epoch. If it has just ended, results of later epochs belong to an earlier run, or were rolled back.
func (r *Recorder) add(epoch int, now Results) {
	if now.Confusion != nil {
		now.Confusion.Epoch = epoch
	}
	if now.Samples != nil {
		now.Samples.Epoch = epoch
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case now.Samples != nil:
		r.results = r.results.before(epoch).join(now)
	case now.Confusion != nil:
		r.results = r.results.join(now)
	default:
		return
	}
	r.unsaved = true
}

// save writes any unsaved results. The answers before training may be complete before the node has created its directory, and then wait
// for the next call.
func (r *Recorder) save() {
	if !files.Exists(filepath.Dir(r.path)) {
		return
	}
	r.mu.Lock()
	results, unsaved := r.results, r.unsaved
	r.unsaved = false
	r.mu.Unlock()
	if !unsaved {
		return
	}
	r.written = time.Now()
	if err := files.WritePrivateJSON(r.path, results); err != nil {
		r.warn(err)
	}
}

// warnUnless reports an error, if there is one and ctx was not canceled.
func (r *Recorder) warnUnless(ctx context.Context, err error) {
	if err == nil || errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("they took more than %.0f s", modelTimeout.Seconds())
	}
	r.warn(err)
}

// warn reports the first problem. Training does not need the results.
func (r *Recorder) warn(err error) {
	if !r.failed {
		r.failed = true
		r.log.Warn(fmt.Sprintf("some example predictions for validation samples are missing: %v", err))
	}
}
