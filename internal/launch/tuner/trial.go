package tuner

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// trial is a trial that this machine trains. It is the display of its fleet: that is how it sees the epochs.
type trial struct {
	t      *Tuner
	number int
	values tune.Values
	joins  tune.Run // of another machine, whose nodes this one joins; zero if it doesn't
	again  bool     // the trial has a result, but no machine has its model
	job    *job.Job
	need   int64         // the least memory of each of its nodes, in bytes
	over   chan struct{} // closed when the trial has ended here

	mu     sync.Mutex // taken before that of the Tuner
	curve  []float64  // the objective after each epoch, as far as it is known
	asked  int        // epochs after which the stopping rule has let the trial continue
	paused int        // epoch after which it has not; 0 if there is none
	pause  func()     // makes the nodes leave, or ends the wait for memory

	yielded bool         // the trial ends here without a result
	nodes   *fleet.Fleet // nil before the first progress
	helpers int          // nodes that were added to it so far
	reached uint64       // the highest step of these nodes

	pace pace
}

// pace is how fast a trial is.
type pace struct {
	mu          sync.Mutex // taken after that of the Tuner
	nodes       int        // that train it here
	width       int        // nodes that can have work
	since       time.Time  // when this machine began with it
	address     string     // by which nodes of other machines join; empty if they can't
	label       string     // of the nodes' cluster
	step, steps uint64     // the last step that was seen, and their number
	began       time.Time  // when the first step of this process was seen
	first       uint64     // its number
}

func (p *pace) at(step, steps uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.began.IsZero() || step < p.step {
		p.began, p.first = time.Now(), step
	}
	p.step, p.steps = step, steps
}

// done returns the part of the steps that are done.
func (p *pace) done() float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return float64(p.step) / float64(max(1, p.steps))
}

// left returns the time until the end, 0 if it is not known yet.
func (p *pace) left() time.Duration {
	if p.step <= p.first {
		return 0
	}
	return time.Duration(float64(time.Since(p.began)) / float64(p.step-p.first) * float64(p.steps-p.step))
}

func newTrial(t *Tuner, w tune.Work) *trial {
	r := &trial{t: t, number: w.Trial, values: w.Values, joins: w.Run, over: make(chan struct{}), pause: func() {}}
	r.pace.nodes, r.pace.since = 1, time.Now()
	return r
}

// announcement is what others know of the trial while it runs.
func (r *trial) announcement() tune.Run {
	r.pace.mu.Lock()
	defer r.pace.mu.Unlock()
	return tune.Run{
		Trial: r.number, Values: r.values, Nodes: r.pace.nodes, Width: max(1, r.pace.width), Age: time.Since(r.pace.since), Left: r.pace.left(),
		Join: r.pace.address, Label: r.pace.label, Joined: r.joins.Join != "", Here: true,
	}
}

// run trains the trial until it has a result. Without one and without an error, it was interrupted.
func (r *trial) run(ctx context.Context) (*tune.Result, error) {
	if failed, err := r.prepare(ctx); failed != nil || err != nil {
		return failed, err
	}
	if !r.reserve(ctx) {
		return nil, nil
	}
	defer r.t.budget.release(r.need)
	o, err := r.fleet(ctx)
	paused, yielded := r.halted()
	hashed := o.Finished && o.Result.ModelSHA256 != "" // a stop does not wait for the hash of a large model
	if err == nil && (hashed || paused) {
		return r.result(o), nil
	}
	if ctx.Err() != nil && (o.Result.Reason == "left" || o.Result.Finished) && o.Result.Error != "" {
		return nil, &UnsavedError{r.number, o.Result.Step, o.Result.Error}
	}
	if err == nil || ctx.Err() != nil || yielded {
		return nil, nil // it has saved its state
	}
	if reason := r.reason(o, err); reason != "" {
		return r.failed(o.Result, reason), nil
	}
	if died, ok := errors.AsType[*fleet.Failure](err); ok && died.Killed && died.Status == 1 {
		return r.failed(o.Result, "the system repeatedly killed its process, possibly because it ran out of memory"), nil
	}
	if r.t.cfg.Program != "" {
		err = fmt.Errorf("%w\nLogs: %s", err, r.t.cfg.Dir.Trial(r.number).Logs())
	}
	return nil, fmt.Errorf("trial %d: %w", r.number, err)
}

// UnsavedError reports that an interrupted trial could not write its last checkpoint, and resumes from an earlier one.
type UnsavedError struct {
	trial  int
	step   uint64
	reason string
}

func (e *UnsavedError) Error() string {
	return fmt.Sprintf("trial %d could not save step %d: %s", e.trial, e.step, e.reason)
}

// reserve waits until the memory for the trial is free. It returns false if the trial is interrupted or yields first.
func (r *trial) reserve(ctx context.Context) bool {
	if r.t.budget.tryReserve(r.need) {
		return true
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.mu.Lock()
	r.pause = cancel
	r.mu.Unlock()
	if _, yielded := r.halted(); yielded {
		return false
	}
	r.t.notifyf("trial %d waits for the memory that other trials use", r.number)
	return r.t.budget.reserve(ctx, r.need)
}

// failed returns the result of the trial if its run fails. A failure after an epoch at which the trial had to pause does not count: whether
// the nodes get that far before they leave depends on timing.
func (r *trial) failed(run train.Result, reason string) *tune.Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history(run) // a node that joined has not reported the earlier epochs
	r.judge()
	s, curve := r.t.cfg.Search, slices.Clone(r.curve)
	if r.paused > 0 {
		return new(s.Outcome(r.number, r.values, curve[:r.paused], tune.Paused, ""))
	}
	return r.versioned(s.FailureAfter(r.number, r.values, curve, reason))
}

// versioned returns a result as the numerics version of the job defines it.
func (r *trial) versioned(out tune.Result) *tune.Result {
	if out.State == tune.Failed && numerics.FailureDropsCurve.In(r.job.Numerics) {
		out.Curve, out.Epochs = nil, 0
	}
	return &out
}

// halted reports whether the stopping rule has paused the trial, and whether it is left to another machine.
func (r *trial) halted() (paused, yielded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.paused > 0, r.yielded
}

// prepare writes the job file. The result is that of a trial that can't be built.
func (r *trial) prepare(ctx context.Context) (*tune.Result, error) {
	text, err := r.t.cfg.Search.JobFile(r.values)
	if err == nil {
		r.job, err = r.t.cfg.Search.Job(r.values)
	}
	if err != nil {
		return new(tune.Failure(r.number, r.values, plain(err))), nil
	}
	task, err := r.t.data.build(ctx, r.job)
	if failed, ok := errors.AsType[buildError](err); ok {
		return new(tune.Failure(r.number, r.values, plain(failed.error))), nil
	}
	if err != nil {
		return nil, err
	}
	r.need = r.t.data.need(task)
	if !strings.Contains("\n"+string(text), "\ncheckpoint:") {
		text = fmt.Appendf(text, "checkpoint: {every_steps: %d, every_minutes: 5, keep: 1}\n", checkpointEvery(task.StepsPerEpoch()))
	}
	r.t.mu.Lock() // nobody writes its result meanwhile
	err = r.t.cfg.Dir.saveJob(r.number, text)
	if known, ok := r.t.board.Get(r.number); ok && err == nil { // another text of the job has emptied the directory
		err = r.t.cfg.Dir.save(known)
	}
	r.t.mu.Unlock()
	if err != nil {
		return nil, fmt.Errorf("the job of trial %d can't be saved: %w", r.number, err)
	}
	if g := r.t.cfg.Guest; g != nil {
		if err := r.t.cfg.Dir.Inherit(r.number, g.Inputs.Dir); err != nil {
			return nil, fmt.Errorf("trial %d: %w", r.number, err)
		}
	}
	if r.t.cfg.Program != "" { // no node joins a trial in this process
		r.pace.mu.Lock()
		r.pace.width = r.job.Units()
		r.pace.mu.Unlock()
	}
	r.remember()
	return nil, nil
}

// checkpointEvery returns the steps between two checkpoints, about an epoch: a trial is short, and there are many.
func checkpointEvery(epoch uint64) uint64 { return min(max(epoch, 100), 2000) }

// remember reads the epochs that earlier processes of the trial have completed.
func (r *trial) remember() {
	j, err := journal.Read(r.t.cfg.Dir.Trial(r.number).Node(rundir.NodeName(1)).Journal())
	if err != nil {
		return // the trial has not started, or its journal is corrupt: its end has the whole curve in any case
	}
	for _, rec := range j.Records {
		if rec.T == "epoch" && !rec.Flawed {
			r.epoch(rec.Epoch, rec.Values)
		}
	}
}

// epoch notes the objective among the values of an epoch. Epochs that come before those that are known are repeated ones.
func (r *trial) epoch(epoch int, values []train.Value) {
	if r.hasPeriods() { // only the final score counts
		return
	}
	for _, v := range values {
		if v.Name == r.t.cfg.Search.Objective.Name && epoch == len(r.curve)+1 {
			r.curve = append(r.curve, r.scored(float64(v.Value)))
		}
	}
}

// history notes all epochs of a run.
func (r *trial) history(run train.Result) {
	for i, e := range run.History {
		r.epoch(i+1, journal.EpochValues(run.Scalars, e))
	}
}

// scored returns the score of a value of the objective. As in scikit-learn, an undefined precision or the like scores 0, its worst
// value. A loss or R² has no worst value, so NaN fails the trial.
func (r *trial) scored(value float64) float64 {
	o := r.t.cfg.Search.Objective
	bounded := o.Maximize && job.Increases(o.Name) && !strings.HasSuffix(o.Name, "r2_score")
	if math.IsNaN(value) && bounded && !numerics.NaNFailsTrial.In(r.job.Numerics) {
		return 0
	}
	return value
}

// fleet trains with a process of its own until the end, a pause, or the end of ctx.
func (r *trial) fleet(ctx context.Context) (fleet.Outcome, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.mu.Lock()
	r.pause = cancel
	r.judge()
	r.mu.Unlock()
	if paused, yielded := r.halted(); paused || yielded {
		return fleet.Outcome{}, nil
	}
	cfg, b := r.t.cfg, r.t.budget
	if cfg.Program == "" {
		return r.inProcess(ctx)
	}
	c := fleet.Config{
		Program: cfg.Program, Env: slices.Concat([]string{fmt.Sprint("GOMAXPROCS=", b.Threads)}, cfg.Env, []string{fmt.Sprint("GOMEMLIMIT=", b.limit(r.need))}),
		Job: cfg.Dir.Job(r.number), JobName: r.job.Name, Dir: cfg.Dir.Trial(r.number), Nodes: 1, Threads: b.Threads,
		Args: append([]string{"--log-level", "warn"}, cfg.Args...), Display: r, Attended: true,
		Policy: supervise.Policy{MaxRestarts: supervise.DefaultRestarts, Permanent: []int{3, 4, 5, 6}}, Watch: r.watch,
		Warn: func(warning string) { cfg.Warn(fmt.Errorf("trial %d: %s", r.number, warning)) },
	}
	if cfg.Guest != nil {
		c.Args = append(c.Args, "--inputs", rundir.Search(cfg.Dir).InputsFile())
		c.Unsaved = cfg.Guest.Unsaved
	}
	if r.t.origin.Parts != nil {
		c.Args = append(c.Args, "--search-origin", rundir.Search(cfg.Dir).Origin())
	}
	r.reach(&c)
	return fleet.Run(ctx, c)
}

// inProcess is like fleet.Run for one node in this process. It writes the same run directory, except for the logs.
func (r *trial) inProcess(ctx context.Context) (fleet.Outcome, error) {
	cfg, id := r.t.cfg, rundir.NodeName(1)
	j, err := locate.TrialJob(cfg.Dir.Trial(r.number))
	if err != nil {
		return fleet.Outcome{}, err
	}
	dir := cfg.Dir.Trial(r.number)
	node := train.Config{
		Job: j, Data: cfg.Data.Env, Dir: string(dir.Node(id)), Checkpoints: dir.Checkpoints(), Threads: r.t.budget.Threads, Gossip: cluster.Config{Name: id},
		Line: func(l train.Line) {
			if l.Epoch != nil {
				r.EndEpoch(*l.Epoch)
			}
		},
	}
	node.Data.Parts = r.t.data.loader.Env.Parts
	if cfg.Data.Train != nil {
		node.Job = nil
		node.Task, err = train.NewTask(j, cfg.Data.Train, nil)
		if err == nil && node.Task.LacksWeights() {
			node.Task, err = node.Task.LoadWeights(j.Weights.From)
		}
		if err != nil {
			return fleet.Outcome{}, err
		}
	}
	result, err := train.Run(ctx, node)
	if errors.As(err, new(*train.FatalError)) {
		err = &fleet.Failure{Status: 5, Text: err.Error()}
	}
	return fleet.Outcome{Finished: result.Finished, Result: result, Nodes: map[string]*train.Result{id: &result}}, err
}

// result returns what the run has shown.
func (r *trial) result(o fleet.Outcome) *tune.Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	if o.Finished && r.hasPeriods() {
		return r.periodsResult(o.Result)
	}
	if o.Finished {
		r.curve = nil
		r.history(o.Result)
		if len(r.curve) < len(o.Result.History) { // an epoch lacks the objective
			r.curve = nil
		}
	}
	r.judge()
	state, model, epochs := tune.Finished, o.Result.ModelSHA256, len(r.curve)
	if r.paused > 0 {
		state, model, epochs = tune.Paused, "", r.paused
	}
	out := r.t.cfg.Search.Outcome(r.number, r.values, slices.Clone(r.curve[:epochs]), state, model)
	if saved := o.Result.SavedEpoch; out.State == tune.Finished && saved > 0 && !numerics.TrialScoredByCurve.In(r.job.Numerics) {
		out.Saved, out.Score = saved, out.Curve[saved-1]
	}
	if out.State == tune.Finished && o.Result.RestoredBase {
		out = r.scoredAsBase(out, o.Result)
	}
	return r.versioned(out)
}

// scoredAsBase returns the result of a finished trial whose run has restored its initial weights.
func (r *trial) scoredAsBase(out tune.Result, run train.Result) tune.Result {
	s := r.t.cfg.Search
	out.RestoredBase = true
	for _, v := range journal.EpochValues(run.Scalars, train.Epoch{Validation: run.Base}) {
		if v.Name == s.Objective.Name {
			out.Score = r.scored(float64(v.Value))
		}
	}
	if notFinite(out.Score) {
		return s.FailureAfter(r.number, r.values, out.Curve, fmt.Sprintf("%s is %v for the restored initial weights", s.Objective.Name, out.Score))
	}
	return out
}

func notFinite(x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) }

// judge asks the stopping rule about all epochs that it has not been asked about. The caller holds mu.
func (r *trial) judge() {
	s := r.t.cfg.Search
	for _, epoch := range s.Pauses(r.number) {
		if epoch <= r.asked || r.paused > 0 || epoch > len(r.curve) {
			continue
		}
		so := r.curve[:epoch]
		if slices.ContainsFunc(so, notFinite) {
			return // it fails by that
		}
		if !r.t.keeps(s.Outcome(r.number, r.values, so, tune.Paused, "")) {
			r.paused = epoch
			r.pause()
			return
		}
		r.asked = epoch
	}
}

// reason returns why the trial fails on every machine that has no more memory, and "" if it may continue.
func (r *trial) reason(o fleet.Outcome, err error) string {
	text := err.Error()
	failed := &fleet.Failure{}
	if errors.As(err, &failed) && failed.Status == 5 {
		if n := o.Nodes[rundir.NodeName(1)]; n != nil && n.Error != "" {
			text = n.Error
		}
		line, _, _ := strings.Cut(text, "\n")
		return line
	}
	for _, memory := range []string{"out of memory", "cannot allocate memory", "not enough memory"} {
		if strings.Contains(text, memory) && !failed.Killed { // the system may have killed it because of another process
			return "out of memory"
		}
	}
	return ""
}

// plain writes errors of a job without file and lines: they are the same for all who search.
func plain(err error) string {
	var all job.Errors
	if one := (*job.Error)(nil); !errors.As(err, &all) && errors.As(err, &one) {
		all = job.Errors{one}
	}
	if len(all) == 0 {
		return err.Error()
	}
	lines := make([]string, len(all))
	for i, e := range all {
		lines[i] = (&job.Error{Field: e.Field, Problem: e.Problem}).Error()
	}
	return strings.Join(lines, "; ")
}

// --- fleet.Display ---

// Progress notes how far the trial is.
func (r *trial) Progress(p ui.Progress) {
	r.pace.at(p.Step, p.Steps)
	r.t.progress()
}

// EndEpoch notes the objective, and pauses the trial if the stopping rule says so.
func (r *trial) EndEpoch(e train.EpochEnd) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.epoch(e.Epoch, e.Values)
	r.judge()
}

// Event does nothing: the log and the journal of the trial have it.
func (r *trial) Event(string) {}

var _ fleet.Display = (*trial)(nil)
