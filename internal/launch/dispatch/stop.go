package dispatch

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/rundir"
)

// Fetched describes the results in a run directory.
type Fetched struct {
	steer.Local
	Kind string // as in host.Orders
	Text string // such as "the checkpoint of step 12"

	Vanished bool // the machines no longer had the run, so the command has fetched nothing
}

func (c *client) fetched() Fetched {
	local := c.results.local()
	return Fetched{local, c.rec.Kind, kinds[c.rec.Kind].text(local.Step), c.vanished}
}

// Stop stops the run of a directory that [IsDispatched] at a checkpoint, and returns what the directory then has. It
// fetches the result and removes the rest, unless an attached command does so.
func Stop(ctx context.Context, dir rundir.Dir, o Options, r runner.Reporter) (Fetched, error) {
	defer r.Close() // the caller prints the result
	s := newSite(ctx, o, r)
	defer s.close()
	before, err := requireRecord(dir)
	if err != nil {
		return Fetched{}, err
	}
	lock, err := s.lockAfterStop(ctx, dir, before)
	if err != nil {
		return Fetched{}, err
	}
	defer lock.Release()
	rec, err := ownRecord(dir, nil)
	if err != nil {
		return Fetched{}, err
	}
	c, err := s.client(dir, cmp.Or(rec, before))
	if err != nil {
		return Fetched{}, err
	}
	if rec != nil { // otherwise the attached command has fetched the run
		err = c.stop(ctx)
	}
	return c.fetched(), err
}

// attachedLimit is how long a stop waits for an attached command to end.
const attachedLimit = 15 * time.Minute

// lockAfterStop locks a run directory. If a command is attached, it stops the run, which ends that command.
func (s *site) lockAfterStop(ctx context.Context, dir rundir.Dir, rec *record) (lock *rundir.Lock, err error) {
	var lockErr error
	inUse := func() bool {
		lock, lockErr = rundir.Acquire(string(dir), "dlnode stop")
		return errors.As(lockErr, new(*rundir.InUseError))
	}
	if !inUse() {
		return lock, lockErr
	}
	c, err := s.reader(ctx, dir, rec)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(c.machines, (*machine).mayHaveFiles) {
		s.log.Info("another command is attached to the run; waiting for it to fetch the checkpoint")
	} else {
		s.log.Info("waiting for another command to send the run to its machines; to stop sooner, press Ctrl-C in that command")
	}
	errDone := errors.New("done")
	err = c.drive(ctx, steer.Signal, func(context.Context) error {
		if !inUse() || time.Since(c.began) > attachedLimit {
			return errDone
		}
		return nil
	})
	if err != errDone {
		return nil, err
	}
	return lock, lockErr
}

// reader returns a client for a run whose record another command may be writing.
func (s *site) reader(ctx context.Context, dir rundir.Dir, rec *record) (c *client, err error) {
	c = s.observer(dir, rec)
	if c.results, err = kinds[rec.Kind].open(dir, rec, s.log); err != nil {
		return nil, err
	}
	return c, c.locate(ctx)
}

// Fetch copies the newest checkpoint and the journals of a run that [IsDispatched], and returns what the directory then
// has. The run continues.
func Fetch(ctx context.Context, dir rundir.Dir, o Options, r runner.Reporter) (Fetched, error) {
	defer r.Close() // the caller prints the result
	s := newSite(ctx, o, r)
	defer s.close()
	rec, err := requireRecord(dir)
	if err != nil {
		return Fetched{}, err
	}
	c, err := s.reader(ctx, dir, rec)
	if err != nil {
		return Fetched{}, err
	}
	err = c.drive(ctx, steer.Copy, nil)
	return c.fetched(), err
}

// stop stops the run, fetches it, and removes it from its machines.
func (c *client) stop(ctx context.Context) error {
	if err := c.locate(ctx); err != nil {
		return err
	}
	return c.drive(ctx, steer.Collect, nil)
}

var errObjectsLeft = errors.New("the run cannot continue until its earlier objects are deleted")

// stopForRelaunch is like stop, but fails if the record is still needed, since a new launch would replace it.
func (c *client) stopForRelaunch(ctx context.Context) error {
	err := c.stop(ctx)
	if err == nil && !c.results.local().Final && IsDispatched(string(c.dir)) {
		return errObjectsLeft
	}
	return err
}

// completeStop completes the stop that an earlier command has begun, so that the run can be launched again. It returns
// nil if the run is then removed. If machines are missing, it returns a record with which the others resume.
func (s *site) completeStop(ctx context.Context, dir rundir.Dir, rec *record) (*record, error) {
	c, err := s.client(dir, rec)
	if err != nil {
		return nil, err
	}
	err = c.stopForRelaunch(ctx)
	incomplete := errors.As(err, new(*IncompleteError)) || errors.Is(err, errOnlyVolumes)
	if !incomplete || c.fatal != nil || rec.hasEarlyPods() {
		return nil, err
	}
	rec.resume()
	return rec, nil
}
