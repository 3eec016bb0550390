// Package dispatch is the client of "dlnode train --hosts" and "--kubernetes". It trains a run on other machines, which
// it reaches only through the user's ssh or kubectl, and ends with the usual run directory on this machine.
//
//	openLocal   builds the task here, so that an invalid job or changed data fails as in a local run
//	platform    starts package host on a machine; only this differs between ssh and Kubernetes
//	watch       keeps a connection to one machine, gives it its orders, and polls its reports
//	steer       seeds one machine, lets the others join it, and shows the run
//	collect     fetches the result, and removes what the machines have
//
// The machines don't need the client once two of them hold the run, that is, its data and its state. A record in the
// run directory lets the next command find the machines.
package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/chart"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// Options describe the machines of a run.
type Options struct {
	Hosts      []string    // as ssh takes them
	Programs   []string    // builds of dlnode for hosts with another system or processor
	Kubernetes *Kubernetes // nil if there are Hosts

	// Stop is closed to stop the whole run at a checkpoint. Canceling the context only detaches the client, and the run
	// continues.
	Stop <-chan struct{}
}

// ErrFinished is the error of [Train] for a run whose final model is on this machine.
var ErrFinished = errors.New("the run has already finished")

// Train trains the run that node describes on other machines, or attaches to the run if they already have it. Otherwise
// it is like runner.Run.
func Train(ctx context.Context, node runner.Options, o Options, r runner.Reporter) (result runner.Result, err error) {
	defer r.Close() // finish reports its error
	began, dir := time.Now(), rundir.Dir(node.Dir)
	lock, err := rundir.Acquire(node.Dir, "dlnode train")
	if err != nil {
		return result, err
	}
	defer lock.Release()
	rec, err := readRecord(dir)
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
	if rec, err = reconcileRecord(ctx, l, rec, node.Version, o, r); err != nil {
		return result, err
	}
	if err := l.load(loading); err != nil {
		return result, err
	}
	if l.finished {
		return result, cmp.Or(cleanUp(ctx, dir, rec, node.Version, o, r), ErrFinished)
	}
	if rec == nil {
		rec = newRecord(l)
	}
	c, err := newClient(dir, rec, node.Version, o, r)
	if err != nil {
		return result, err
	}
	c.local, c.settings = l, host.Settings{Bind: node.Bind, GRPC: node.GRPC, Threads: node.Threads, WaitForState: node.WaitForState}
	result.Job, result.Dir, result.Checkpoints, result.Data = node.Job, node.Dir, l.checkpoints, new(l.task.Train.Info())
	result.Saved = run.SavedBy(l.task, dir, l.checkpoints)
	result.Result, err = c.train(ctx, node, o)
	result.Took = time.Since(began)
	if err != nil {
		return result, err
	}
	if result.Finished && result.ModelSHA256 == "" { // the run was stopped while it hashed its model, and scores are stored under that hash
		result.Saved = nil
	}
	return result, finish(result, node, r)
}

// reconcileRecord compares the recorded run with the local task. It returns rec if the client can attach to that run,
// and nil if the machines need a new run. If the task only changes epochs or patience, or a stop is pending, it first
// stops and fetches the recorded run. Any other difference is an *OtherRunError.
func reconcileRecord(ctx context.Context, l *local, rec *record, release string, o Options, r runner.Reporter) (*record, error) {
	if rec == nil {
		return nil, nil
	}
	other := &OtherRunError{Job: []byte(rec.Invitation.Job), Dir: string(l.dir)}
	switch earlier := l.task.Earlier(rec.Invitation.Run, other.Job); {
	case earlier == nil:
		return nil, other
	case earlier.Job.Epochs > l.task.Job.Epochs: // the recorded run may be past the new last epoch
		other.End = fmt.Sprintf("epochs is %d now, and was %d", l.task.Job.Epochs, earlier.Job.Epochs)
		return nil, other
	case earlier.Trajectory != l.task.Trajectory:
		r.Log().Info("epochs or patience has changed; the run is stopped and fetched first, and then continues")
	case !rec.Stopping:
		return rec, nil
	}
	c, err := newClient(l.dir, rec, release, o, r)
	if err == nil {
		_, err = c.stop(ctx)
	}
	return nil, err
}

// cleanUp removes a fetched run from its machines, if an interrupted command has left it there. rec may be nil.
func cleanUp(ctx context.Context, dir rundir.Dir, rec *record, release string, o Options, r runner.Reporter) error {
	if rec == nil {
		return nil
	}
	c, err := newClient(dir, rec, release, o, r)
	if err != nil {
		return err
	}
	defer c.watchAll(ctx)()
	if err := c.await(ctx, c.allTried); err != nil {
		return err
	}
	return c.removeAll(ctx)
}

// finish draws the curves of a finished run, and reports the result.
func finish(result runner.Result, node runner.Options, r runner.Reporter) error {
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

// DetachedError reports that the command has ended while its run continues on the machines.
type DetachedError struct{ Remains string }

func (e *DetachedError) Error() string { return e.Remains }

// IsDispatched reports whether a run directory has a run on other machines.
func IsDispatched(dir string) bool { return dir != "" && files.Exists(rundir.Dir(dir).Machines()) }

// Stop stops the run of a directory that [IsDispatched] at a checkpoint, and returns how it has ended. It fetches the result and removes
// the rest, unless an attached command does so.
func Stop(ctx context.Context, dir rundir.Dir, release string, r runner.Reporter) (report.Result, error) {
	defer r.Close() // the caller prints the result
	c, err := attach(dir, release, r)
	if err != nil {
		return report.Result{}, err
	}
	lock, err := rundir.Acquire(string(dir), "dlnode stop")
	if errors.As(err, new(*rundir.InUseError)) {
		return c.stopForOther(ctx)
	} else if err != nil {
		return report.Result{}, err
	}
	defer lock.Release()
	return c.stop(ctx)
}

// Status returns the status of the run in a directory that [IsDispatched], from any of its machines.
func Status(ctx context.Context, dir rundir.Dir, release string, r runner.Reporter) (*report.Status, error) {
	defer r.Close() // the caller prints the result
	c, err := attach(dir, release, r)
	if err != nil {
		return nil, err
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	statuses, errs := make([]*report.Status, len(c.machines)), make([]error, len(c.machines))
	for i, m := range c.machines {
		asking.Go(func() {
			if statuses[i], errs[i] = c.statusOf(ctx, m); errs[i] != nil {
				errs[i] = fmt.Errorf("%s: %w", m.Name, errs[i])
			} else if knowsRun(statuses[i]) {
				cancel()
			}
		})
	}
	asking.Wait()
	statuses = slices.DeleteFunc(statuses, func(s *report.Status) bool { return s == nil })
	if len(statuses) == 0 {
		return nil, fmt.Errorf("no machine of the run in %s answers:\n%w", dir, errors.Join(errs...))
	}
	best := statuses[max(0, slices.IndexFunc(statuses, knowsRun))]
	best.Job = cmp.Or(best.Job, rundir.Name(string(dir)))
	return best, nil
}

// knowsRun reports whether a node's status describes the whole run. A starting or standby node may be out of date.
func knowsRun(s *report.Status) bool { return s.State != "starting" && s.State != "standby" }

func (c *client) statusOf(ctx context.Context, m *machine) (s *report.Status, err error) {
	l, err := c.connect(ctx, m)
	if err != nil {
		return nil, err
	}
	defer l.close()
	ctx, cancel := context.WithTimeout(ctx, host.Silence)
	defer cancel()
	if err = l.CallJSON(ctx, host.CallStatus, nil, &s); err == nil && s == nil {
		err = errors.New("no node runs there; 'dlnode train' starts one")
	}
	return s, err
}

// attach returns a client for the machines in the record of a directory.
func attach(dir rundir.Dir, release string, r runner.Reporter) (*client, error) {
	rec, err := readRecord(dir)
	if rec == nil {
		return nil, cmp.Or(err, fmt.Errorf("the run in %s is no longer on other machines", dir))
	}
	return newClient(dir, rec, release, Options{}, r)
}

// untilClosed returns a context that also ends when a channel is closed.
func untilClosed(ctx context.Context, closed <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		notify.Wait(ctx, closed, 0)
		cancel()
	}()
	return ctx, cancel
}
