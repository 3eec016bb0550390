package samples

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/jsonfile"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// Recorder runs the model of each epoch on some samples, and stores the predictions in the directory of its node.
type Recorder struct {
	path string
	log  *slog.Logger

	panel   *panel    // of the last task; nil before the first epoch
	written time.Time // when the file was written last
	failed  bool      // an error was logged

	// Epochs can be short, so both are throttled to 1 % of a processor in total. The last epoch always has both.
	predictions, matrices throttle

	mu      sync.Mutex // protects results
	results Results
	unsaved bool // some results are not in the file yet
}

const (
	pause        = time.Second // minimum time between two writes of the file
	epochTimeout = time.Minute // time limit for the samples of an epoch, which may come from another node
)

// New returns a Recorder for the run directory of a node. It loads the results of an earlier process.
func New(dir string, log *slog.Logger) *Recorder {
	r := &Recorder{path: filepath.Join(dir, FileName), log: log, predictions: throttle{rest: 200}, matrices: throttle{rest: 200}}
	var err error
	if r.results, err = jsonfile.ReadOptional[Results](r.path); err != nil {
		r.warn(err)
	}
	return r
}

// Watch returns a function for train.Observer.Epoch. The function stops early when ctx is canceled.
func (r *Recorder) Watch(ctx context.Context) func(train.EpochState) {
	return func(e train.EpochState) {
		ctx, cancel := context.WithTimeout(ctx, epochTimeout)
		defer cancel()
		now, err := r.ask(ctx, e)
		r.add(e.Epoch.Epoch, now)
		if err == nil {
			err = r.addRestored(ctx, e)
		}
		if err != nil && ctx.Err() == nil {
			r.warn(err)
		}
		if time.Since(r.written) >= pause {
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

// Close writes any unsaved results. Call it after the last epoch.
func (r *Recorder) Close() { r.save() }

// ask returns the results of an epoch. Without the epoch's model, that is at most the confusion matrix of its validation.
func (r *Recorder) ask(ctx context.Context, e train.EpochState) (now Results, err error) {
	if e.Confusion != nil {
		o := output{classes: len(e.Confusion), names: e.Task.ClassNames()}
		now.Classes, now.Confusion = o.classNames(), &observe.Confusion{Counts: e.Confusion}
	}
	info := e.Task.Train.Info()
	if chats := info.Padded && info.Sequence; chats || !e.Last() && !r.predictions.due() { // a chat has no next token to show
		return now, nil
	}
	m := e.Predictor() // may copy the model
	if m == nil {
		return now, nil
	}
	outputs := outputsOf(e.Task, m)
	if r.panel == nil || r.panel.task != e.Task {
		p, err := newPanel(ctx, e.Task, outputs[0])
		if err != nil {
			return now, err
		}
		r.panel = p
	}
	err = r.predictions.take(func() (err error) {
		now.Samples, err = r.panel.predictions(ctx, m, outputs)
		return err
	})
	if err == nil && now.Confusion == nil && (e.Last() || r.matrices.due()) {
		err = r.matrices.take(func() (err error) {
			now.Confusion, now.Classes, err = r.panel.confusion(ctx, m, outputs)
			return err
		})
	}
	return now, err
}

// addRestored adds the predictions of the best epoch's model, if the run restores it.
func (r *Recorder) addRestored(ctx context.Context, e train.EpochState) error {
	m, epoch := e.Restored()
	if m == nil || r.panel == nil {
		return nil
	}
	predicted, err := r.panel.predictions(ctx, m, outputsOf(e.Task, m))
	if err != nil {
		return err
	}
	predicted.Epoch = epoch
	r.mu.Lock()
	defer r.mu.Unlock()
	r.results, r.unsaved = r.results.join(Results{Samples: predicted, Restored: epoch}), true
	return nil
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

func (r *Recorder) save() {
	r.mu.Lock()
	results, unsaved := r.results, r.unsaved
	r.unsaved = false
	r.mu.Unlock()
	if !unsaved {
		return
	}
	r.written = time.Now()
	if err := jsonfile.Write(r.path, results); err != nil {
		r.warn(err)
	}
}

// warn reports the first problem. Training does not need the results.
func (r *Recorder) warn(err error) {
	if !r.failed {
		r.failed = true
		r.log.Warn(fmt.Sprintf("some example predictions for validation samples are missing: %v", err))
	}
}
