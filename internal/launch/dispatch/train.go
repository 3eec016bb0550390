package dispatch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

// FinishedError is the error of [Train] for a run whose final model is on this machine.
type FinishedError struct {
	Parts []byte // as in dataset.Env; with periods, they tell the finished night from a later one
}

func (*FinishedError) Error() string { return "the run has already finished" }

// Train trains the run that node describes on other machines, or attaches to the run if they already have it. Otherwise
// it is like runner.Run.
func Train(ctx context.Context, node runner.Request, o Options, r runner.Reporter) (result runner.Result, err error) {
	defer r.Close() // finish reports its error
	if err := node.Device.CheckJob(node.Job); err != nil {
		return result, err
	}
	began, dir := time.Now(), rundir.Dir(node.Dir)
	lock, err := rundir.Acquire(node.Dir, "dlnode train")
	if err != nil {
		return result, err
	}
	defer lock.Release()
	rec, err := ownRecord(dir, o.Hosts)
	if err != nil {
		return result, err
	}
	loading, cancel := untilClosed(ctx, o.Stop)
	defer cancel()
	l, err := openLocal(loading, node, rec, r.Log())
	if err != nil {
		return result, err
	}
	defer l.close()
	result.Built = true
	s := newSite(ctx, o, r)
	defer s.close()
	if rec, err = s.reconcileRecord(ctx, l, rec); err != nil {
		return result, err
	}
	if err := l.load(loading); err != nil {
		return result, err
	}
	if l.finished {
		return result, cmp.Or[error](s.collect(ctx, dir, rec), &FinishedError{l.task.Supply.Binding})
	}
	if rec == nil {
		rec = newRecord(dir)
		rec.Invitation, rec.KeepBase = agent.Invite(l.task), run.HasPublicBase(loading, l.task)
	}
	if err := rec.bindTable(l); err != nil {
		return result, err
	}
	rec.Checkpoints, _ = run.CheckpointDir(l.task.Job, "")
	c, err := s.client(dir, rec)
	if err != nil {
		return result, err
	}
	result.Job, result.Dir, result.Checkpoints, result.Data = node.Job, node.Dir, l.checkpoints, new(l.task.Train.Info())
	result.Started = true
	result.Saved = run.SavedBy(l.task, dir, l.checkpoints)
	result.Result, err = c.train(ctx, l, node)
	result.Took = time.Since(began)
	if err != nil {
		return result, err
	}
	if result.Finished {
		l.pruneNights()
	}
	if result.Finished && result.ModelSHA256 == "" { // the run was stopped while it hashed its model, and scores are stored under that hash
		result.Saved = nil
	}
	return result, finish(result, node, r)
}

// CheckCollected returns an error if a run is still on its machines, so that no other run can take its record.
func CheckCollected(dir string) error {
	if !IsDispatched(dir) {
		return nil
	}
	return fmt.Errorf("%w\n%s", errObjectsLeft, advice.To("To delete them", stopCommand(rundir.Dir(dir))))
}

// train launches a run, and returns the result that was fetched.
func (c *client) train(ctx context.Context, l *local, node runner.Request) (result report.Result, err error) {
	c.out.Line(report.Line{}) // the data and the model are loaded
	maps.Copy(c.said, l.warnings)
	node.Expect = max(len(c.Hosts), cmp.Or(c.Kubernetes, &Kubernetes{}).Pods)
	if !c.rec.Seeded { // it is too late for another job once the machines have this one
		node.WarnOfMisfit(ctx, &l.task.Task, c.log)
	}
	p := plan{source: l, steps: l.task.TotalSteps(), settings: c.Settings}
	if l.task.Feed.Training { // its number of steps is not known
		p.steps = 0
	}
	p.feed, p.settings.BatchLogs = l.feed, node.Job.BatchLogs
	if node.Job.BatchLogs {
		p.copier = &resultsCopier{to: outbox.ResultsIn(l.checkpoints)}
	}
	c.showsPastLogs = l.task.Feed.Calls
	if node.Job.Checkpoint.EpochStates {
		p.settings.EpochStates, p.settings.ShortHistory = true, node.Job.Checkpoint.ShortHistory
		if p.outbox, err = outbox.Open(l.checkpoints, l.task.Trajectory, c.out.Line); err != nil {
			return result, fmt.Errorf("the states of the epochs: %w", err)
		}
	}
	if p.page, err = openPage(node.Options, c.log); err != nil {
		return result, err
	}
	if p.page != nil {
		defer p.page.close()
	}
	if err := c.launch(ctx, p); err != nil {
		if p.page != nil {
			p.page.fail(err)
		}
		return result, err
	}
	fetched := c.results.(*runResults).newest.Load()
	result = *cmp.Or(c.ended, &result)
	result.Transition, result.Step, result.Checkpoint = fetched.Version, fetched.Step, fetched.path
	result.Finished, result.Standby = fetched.Final, false
	result.Scalars = l.task.Scalars() // also if no node has reported its end
	if p.page != nil {
		p.page.end(result)
	}
	return result, nil
}

// reconcileRecord compares the recorded run with the local task. It returns rec if the client can attach to that run,
// and nil if the machines need a new run. If the task only changes epochs or patience, or a stop is pending, it first
// stops and fetches the recorded run. Any other difference is an *OtherRunError.
func (s *site) reconcileRecord(ctx context.Context, l *local, rec *record) (*record, error) {
	if rec == nil {
		return nil, nil
	}
	if rec.Kind != "" {
		return nil, run.Invalid("%s is the directory of a %s: choose another with --dir", l.dir, rec.Kind)
	}
	other := &OtherRunError{Job: []byte(rec.Invitation.Job), Dir: string(l.dir)}
	switch earlier := l.task.Earlier(rec.Invitation.Run, other.Job); {
	case earlier == nil:
		return nil, other
	case earlier.Job.Epochs > l.task.Job.Epochs: // the recorded run may be past the new last epoch
		other.End = fmt.Sprintf("epochs is %d now, and was %d", l.task.Job.Epochs, earlier.Job.Epochs)
		return nil, other
	case earlier.Trajectory != l.task.Trajectory:
		s.log.Info("epochs or patience has changed; the run is stopped and fetched first, and then continues")
		return nil, s.collectToExtend(ctx, l.dir, rec)
	case rec.Stopping:
		return s.completeStop(ctx, l.dir, rec)
	}
	return rec, nil
}

// collect stops and fetches a run, and removes it from its machines. rec may be nil.
func (s *site) collect(ctx context.Context, dir rundir.Dir, rec *record) error {
	if rec == nil {
		return nil
	}
	c, err := s.client(dir, rec)
	if err != nil {
		return err
	}
	return c.stopForRelaunch(ctx)
}

// collectToExtend is like collect, but fails if pods stay, since the extended run would replace their record.
func (s *site) collectToExtend(ctx context.Context, dir rundir.Dir, rec *record) error {
	err := s.collect(ctx, dir, rec)
	if err == nil && IsDispatched(string(dir)) && len(rec.Machines) > 0 {
		return errObjectsLeft
	}
	return err
}

// finish draws the curves of a finished run, and reports the result.
func finish(result runner.Result, node runner.Request, r runner.Reporter) error {
	if a := result.Assessment; a != nil {
		agent.LogAssessment(r.Log(), a)
	}
	if result.Finished && !node.NoCurves {
		if err := chart.SaveRun(rundir.Dir(result.Dir)); err != nil {
			r.Log().Warn(err.Error())
		}
	}
	if err := r.Close(); err != nil {
		return err
	}
	r.Result(result)
	if !result.Finished {
		return runner.ErrLeft
	}
	return nil
}

// OtherRunError reports that the machines of a run directory train another job, or on other data.
type OtherRunError struct {
	Dir string
	Job []byte // the job on the machines, in canonical form
	End string // why the local job ends earlier than that job; "" if something else differs
}

func (e *OtherRunError) Error() string { return "the machines of " + e.Dir + " train another run" }
