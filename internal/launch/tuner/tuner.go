// Package tuner runs a hyperparameter search. Package tune decides which trials there are and which one comes
// next; this package trains each as a run of its own, by default in processes of its own, and stores the results.
//
//	worker 1 ─► tune.Next ─► trial ─► fleet ─► dlnode run      RUN/trials/007/result.json
//	worker 2 ─►    ▲                               │                 ▲
//	               └────────── facts ◄─────────────┴─ learn ─────────┘
//
// The state of a search is in atomically written files, so any process may be killed at any time: the next start
// reads the results, and unfinished trials resume from their checkpoints.
package tuner

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/tune"
)

// Config describes a search on this machine. Env is optional.
type Config struct {
	Search  *tune.Search
	Dir     Dir
	Data    run.Loader // opens the dataset
	Workers int        // trials that are trained at the same time, as far as memory allows; 0 is the number of CPUs
	Threads int        // of each; 0 is its share of the CPUs
	Program string     // path of dlnode; "" trains the trials in this process, and requires a nil Gossip
	Env     []string   // "key=value", for the processes, in addition to the environment of this one
	Args    []string   // further arguments of their command, dlnode run
	// Gossip finds the workers of other machines; nil: there are none. It needs Name, Incarnation, Bind and Join.
	Gossip *cluster.Config
	// Guest is nil unless this machine has received the search from a client. It requires Gossip.
	Guest *Guest
	// Notify, if set, receives remarks for the user.
	Notify func(text string)
	// Notes, if set, receives what a run of the first trial says about its data and its settings.
	Notes func([]dataset.Note)
	// Started, if set, is called before the first trial.
	Started func(Parallelism)
	// Ended is called with each trial that has ended, one at a time.
	Ended func(Ended)
	// Progress, if set, is called when a trial advances, with a text that says how far the trials on this machine are.
	Progress func(ended int, running string)
	// Warn is called with non-fatal errors.
	Warn func(error)
}

// Ended is a trial that has ended.
type Ended struct {
	Result tune.Result
	Best   tune.Result // of all so far; its State is Failed if there is none
	Known  int         // trials that have ended
	Took   time.Duration
}

// Tuner is a running search.
type Tuner struct {
	cfg    Config
	data   *searchData
	origin Origin
	budget *budget

	mu      sync.Mutex
	board   *tune.Board
	running map[int]*trial   // of this machine, by number
	changed notify.Broadcast // board or running have changed
	pruned  map[int]bool
	peers   *peers // nil without others
	apart   bool   // it takes no part in trials of other machines

	models       []int            // the trials whose models this machine has had
	othersModels map[string][]int // likewise, for each machine that has not failed
	retrained    map[int]bool     // the trials that this machine has trained again, with or without success
}

func newTuner(cfg Config) *Tuner {
	name := ""
	if cfg.Gossip != nil {
		name = view.Node{ID: cfg.Gossip.Name, Incarnation: cfg.Gossip.Incarnation}.String()
	}
	return &Tuner{
		cfg: cfg, data: &searchData{loader: cfg.Data}, board: tune.NewBoard(name), running: map[int]*trial{}, pruned: map[int]bool{},
		othersModels: map[string][]int{}, retrained: map[int]bool{},
	}
}

// Run runs a search until all trials have ended, and returns the results by trial. When ctx ends, the trials that run save
// their state, and Run returns the results so far; the next call resumes. The caller has opened Config.Dir.
func Run(ctx context.Context, cfg Config) (_ []tune.Result, err error) {
	if files.Exists(rundir.Dir(cfg.Dir).Machines()) {
		return nil, run.Invalid("the search in %s is on other machines. To attach to it, repeat its command with --hosts or --kubernetes. "+
			"To continue it here, first stop and fetch it:\n  %s", cfg.Dir, advice.Dlnode("stop", string(cfg.Dir)))
	}
	t := newTuner(cfg)
	if g := cfg.Guest; g != nil {
		t.data.inputs = &g.Inputs
		if err := files.WriteJSON(rundir.Search(cfg.Dir).InputsFile(), g.Inputs); err != nil {
			return nil, err
		}
	}
	defer func() { err = errors.Join(err, t.data.close()) }()
	if t.origin, err = t.data.fit(ctx, cfg.Search, cfg.Dir); err != nil {
		return nil, err
	}
	need, err := t.data.inspectFirst(ctx, cfg.Notes)
	if err != nil {
		return nil, err
	}
	t.describePeriods()
	debug.FreeOSMemory() // the model of the first trial is garbage
	t.budget = newBudget(cfg, supervise.Processors(), memlimit.Spare(), need)
	if cfg.Started != nil {
		cfg.Started(t.budget.Parallelism)
	}
	known, corrupt, err := locate.TrialResults(string(cfg.Dir))
	if err != nil {
		return nil, err
	}
	for _, err := range corrupt {
		cfg.Warn(fmt.Errorf("a trial result is corrupt; rerunning the trial: %w", err))
	}
	for _, r := range known {
		if _, err := t.board.Add(r); err != nil {
			cfg.Warn(err)
		}
		t.noteStoredModel(r)
	}
	if cfg.Gossip == nil {
		err = t.search(ctx)
	} else {
		err = t.searchWithOthers(ctx)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.prune()
	return t.board.List(), err
}

// search runs the workers until all trials have ended.
func (t *Tuner) search(ctx context.Context) error {
	workers, ctx := errgroup.WithContext(ctx)
	for range t.budget.Workers {
		workers.Go(func() error { return t.work(ctx) })
	}
	return workers.Wait()
}

// searchWithOthers is search with the workers of other machines.
func (t *Tuner) searchWithOthers(ctx context.Context) error {
	p, err := t.connect(ctx, *t.cfg.Gossip)
	if err != nil {
		return err
	}
	defer p.leave()
	t.mu.Lock()
	t.peers = p
	t.mu.Unlock()
	ctx, end := context.WithCancel(ctx)
	defer end()
	talk, listening := errgroup.WithContext(ctx)
	talk.Go(func() error { return p.talk(listening) })
	talk.Go(func() error { return p.listen(listening) })
	err = t.search(listening)
	end()
	return errors.Join(err, talk.Wait())
}

// work is a worker: it trains one trial after another.
func (t *Tuner) work(ctx context.Context) error {
	for ctx.Err() == nil {
		do, err := t.next(ctx)
		t.progress()
		if do == nil {
			return err
		}
		if err := do(); err != nil {
			return err
		}
	}
	return nil
}

// lookEvery is how often a worker without work looks for a trial to join: how long they still take changes all the time.
const lookEvery = time.Second

// next returns what a worker does next, or nil if the search has ended or fails. A trial is taken for the caller.
func (t *Tuner) next(ctx context.Context) (do func() error, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	w := t.look()
	for ; w.Verb == tune.Add; w = t.look() {
		if err := t.learn(w.Result, 0); err != nil {
			return nil, err
		}
	}
	switch one := t.running[w.Trial]; {
	case w.Verb == tune.Rest:
		return nil, nil
	case w.Verb == tune.Await:
		changed := t.changed.Next()
		return func() error { notify.Wait(ctx, changed, lookEvery); return nil }, nil
	case w.Verb == tune.Join && one != nil: // this machine trains the trial already
		one.pace.helped(1)
		t.announce()
		return func() error { one.help(ctx); return nil }, nil
	}
	one := newTrial(t, w)
	known, ok := t.board.Get(w.Trial)
	one.again = ok && known.Ended() && w.Verb == tune.Train
	if one.again {
		t.notifyf("training trial %d again, since its model is missing", w.Trial)
	}
	t.running[w.Trial] = one
	t.announce()
	if w.Verb == tune.Join {
		return func() error { return t.join(ctx, one) }, nil
	}
	return func() error { return t.train(ctx, one) }, nil
}

func (t *Tuner) notifyf(format string, args ...any) {
	if t.cfg.Notify != nil {
		t.cfg.Notify(fmt.Sprintf(format, args...))
	}
}

// look returns what a free worker would do now. The caller holds mu.
func (t *Tuner) look() tune.Work {
	others := t.board.Others()
	for i := range others {
		if t.apart {
			others[i].Join = ""
		}
	}
	running := append(t.own(), others...)
	if w := t.cfg.Search.Next(&t.board.Facts, running); w.Verb != tune.Rest {
		return w
	}
	return t.retrain(running)
}

// announce makes other machines hear of results and running trials. The caller holds mu.
func (t *Tuner) announce(news ...tune.Result) {
	if t.peers != nil {
		t.peers.unsent = append(t.peers.unsent, news...)
		t.peers.wake.Send()
	}
}

// own returns the trials that this machine trains. The caller holds mu.
func (t *Tuner) own() (all []tune.Run) {
	for _, r := range t.running {
		all = append(all, r.announcement())
	}
	return all
}

// train trains a trial that next has taken.
func (t *Tuner) train(ctx context.Context, one *trial) error {
	start := time.Now()
	r, err := one.run(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, one.number)
	close(one.over)
	t.announce()
	t.changed.Send()
	if err != nil || r == nil { // without a result it was interrupted, or has yielded to another machine
		return err
	}
	t.noteModel(*r)
	t.retrained[r.Trial] = one.again
	if one.again && r.State == tune.Failed { // the board keeps the earlier result
		t.cfg.Warn(fmt.Errorf("trial %d can't be trained again: %s", r.Trial, r.Reason))
	}
	return t.learn(*r, time.Since(start))
}

// learn records a new result. The caller holds mu.
func (t *Tuner) learn(r tune.Result, took time.Duration) error {
	news, err := t.board.Add(r)
	if err != nil {
		t.cfg.Warn(err)
	}
	if !news {
		return nil
	}
	t.announce(r)
	return t.keep(r, took)
}

// keep saves a result that is new on the board. The caller holds mu.
func (t *Tuner) keep(r tune.Result, took time.Duration) error {
	if err := t.cfg.Dir.save(r); err != nil {
		return fmt.Errorf("the result of trial %d can't be saved: %w", r.Trial, err)
	}
	if r.Ended() {
		e := endedAmong(t.cfg.Search, t.board.List(), r)
		e.Took = took
		t.cfg.Ended(e)
		t.prune()
	}
	t.changed.Send()
	return nil
}

// endedAmong describes the end of a trial, whose result is one of all.
func endedAmong(s *tune.Search, all []tune.Result, r tune.Result) Ended {
	e := Ended{Result: r, Best: tune.Result{State: tune.Failed}, Known: countEnded(all)}
	if best := s.Ranking(all); len(best) > 0 {
		e.Best = best[0]
	}
	return e
}

func countEnded(all []tune.Result) (n int) {
	for _, r := range all {
		if r.Ended() {
			n++
		}
	}
	return n
}

// prune removes the checkpoints and journals of all ended trials but the best and the first. The caller holds mu.
func (t *Tuner) prune() {
	for _, trial := range obsolete(t.cfg.Search, t.board.List()) {
		if t.pruned[trial] || t.running[trial] != nil {
			continue
		}
		if err := t.cfg.Dir.prune(trial); err != nil {
			t.cfg.Warn(fmt.Errorf("files of trial %d can't be removed: %w", trial, err))
		}
		t.pruned[trial] = true
	}
}

// progress reports how far the search is.
func (t *Tuner) progress() {
	if t.cfg.Progress == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	var running []string
	for _, number := range slices.Sorted(maps.Keys(t.running)) {
		running = append(running, fmt.Sprintf("trial %d: %.0f %%", number, 100*t.running[number].pace.done()))
	}
	t.cfg.Progress(countEnded(t.board.List()), strings.Join(running, ", "))
}

// keeps asks the stopping rule whether a trial continues immediately. so is its result so far.
func (t *Tuner) keeps(so tune.Result) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	d, _ := t.cfg.Search.Keep(so.Trial, so.Epochs, t.board.With(so))
	return d == tune.Go
}
