package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// removals returns the requests that remove the run from a connected machine, by node. Unless discard is true, the
// machine rejects a request if it has advanced since its last report.
func (c *client) removals(m *machine, discard bool) map[string]host.Removal {
	all := map[string]host.Removal{}
	for node, saved := range m.dirs() {
		if discard {
			saved.Newest = host.Everything
		}
		all[node] = host.Removal{ID: c.rec.ID, UpTo: saved.Newest}
	}
	return all
}

var errAdvanced = errors.New("it has saved a later checkpoint meanwhile")

// removeFrom sends those requests of removals whose node satisfies a condition.
func (c *client) removeFrom(ctx context.Context, m *machine, discard bool, is func(node string) bool) error {
	if m.conn == nil {
		return cmp.Or(m.trouble, errors.New("no answer"))
	}
	for node, request := range c.removals(m, discard) {
		peer, gone := m.conn.peer(c.rec.dirOf(node)), false
		if !is(node) {
			continue
		}
		if m.conn.FirstVersion() {
			return peer.JSON(ctx, host.CallRemoveV1, request.ID, nil)
		}
		if err := peer.JSON(ctx, host.CallRemove, request, &gone); !gone {
			return cmp.Or(err, errAdvanced)
		}
	}
	return nil
}

// A leftoverError reports that a machine or a cluster has answered, but failed to delete a run.
type leftoverError struct{ error }

// cleanUp removes a run that is fetched. What cannot be deleted does not fail the command.
func (c *client) cleanUp(ctx context.Context) error {
	_, err := c.removeAll(ctx, c.results.local().Final)
	if errors.As(err, new(leftoverError)) {
		c.log.Warn(err.Error())
		return nil
	}
	return err
}

// removeAll removes the run from the machines, and deletes the record. It returns the machines that may still have files.
func (c *client) removeAll(ctx context.Context, discard bool) (left []string, err error) {
	defer c.awaiting("the run to be removed from its machines")()
	errs := each(len(c.machines), func(i int) error {
		return c.removeFrom(ctx, c.machines[i], discard, func(node string) bool { return node == c.machines[i].Node })
	})
	reasons, failed := "", false
	for i, m := range c.machines {
		if errs[i] == nil { // sibling directories go one machine after another, since machines may share a disk
			errs[i] = c.removeFrom(ctx, m, discard, func(node string) bool { return node != m.Node })
		}
		switch {
		case errs[i] == errAdvanced:
			m.Settled = false
			return nil, errors.Join(c.save(), fmt.Errorf("the run stays on %s: %w; repeat the command", m.Name, errAdvanced))
		case errs[i] != nil && m.mayHaveFiles():
			left, reasons = append(left, m.Name), fmt.Sprintf("%s\n  %s: %v", reasons, m.Name, errs[i])
			failed = failed || m.conn != nil
		}
	}
	if ctx.Err() != nil {
		return nil, c.staysError(ctx, nil)
	}
	if c.ownsObjects() && !c.sharesPods(ctx) {
		return nil, c.removeObjects(ctx)
	}
	if failed {
		err = leftoverError{errors.New(c.leftoverText(reasons, left))}
	} else if left != nil {
		c.log.Warn(c.leftoverText(reasons, left))
	}
	return left, errors.Join(err, c.removeRecord())
}

// leftoverText says how to remove the run from some machines later. Each of the reasons begins with a line break.
func (c *client) leftoverText(reasons string, machines []string) string {
	return "a node and a copy of the data may be left:" + reasons + "\nTo remove them:\n  " +
		on(advice.Dlnode("runs remove", c.rec.ID), c.rec.Pods, machines).Switch("discard").String()
}

// ownsObjects reports whether the run has Kubernetes objects that are deleted with it.
func (c *client) ownsObjects() bool { return c.rec.Pods != nil && c.rec.Pods.Created != nil }

// keptText says what to do about a finished run whose pods stay. reasons has a line for each silent pod.
func (c *client) keptText(reasons string) string {
	return "the result has arrived, but the pods and their volumes stay:\n  " +
		strings.ReplaceAll(reasons, "\n", "\n  ") + "\n" +
		advice.To("To fetch the rest and then delete them", stopCommand(c.dir)) + "\n" +
		advice.To("To delete them now", advice.Dlnode("runs remove", string(c.dir)).Switch("discard"))
}

// removeObjects deletes the Kubernetes objects of the run, and then the record.
func (c *client) removeObjects(ctx context.Context) error {
	c.rec.Machines, c.rec.Seeded, c.rec.Stopping = nil, false, true // after a failure, only the objects are left
	if err := c.save(); err != nil {
		return err
	}
	if err := c.rec.Pods.release(ctx); err != nil {
		return leftoverError{fmt.Errorf("cannot delete the objects of %s: %w\nThe same command tries again", c.rec.Pods.Name, err)}
	}
	return c.removeRecord()
}

func (c *client) removeRecord() error {
	if c.dir == "" { // the run has no directory on this computer
		return nil
	}
	return errors.Join(files.IgnoreMissing(files.Remove(c.dir.Machines())),
		files.IgnoreMissing(files.Remove(c.dir.FetchLock())))
}

// sharesPods reports whether another run may use a pod of the StatefulSet, which early releases allowed.
func (c *client) sharesPods(ctx context.Context) bool {
	if !c.rec.hasEarlyPods() {
		return false
	}
	c.look(ctx)
	shared := c.filter(func(m *machine) bool { return m.conn == nil && !errors.Is(m.trouble, errNoVolume) })
	if len(shared) > 0 {
		c.log.Warn("the StatefulSet " + c.rec.Pods.Name + " stays, since another run may use " + diag.List(namesOf(shared)))
	}
	return len(shared) > 0
}

// abandon returns the error for a command that ends before its run is fetched. If no machine has files of the run, it
// removes the run.
func (c *client) abandon(ctx context.Context, err error) error {
	unused := !c.rec.Seeded && len(c.filter(func(m *machine) bool { return m.Used })) == 0
	takesTooLong := c.ownsObjects() && ctx.Err() != nil // after a signal
	if unused && !takesTooLong {
		return errors.Join(err, c.cleanUp(context.WithoutCancel(ctx)))
	}
	return c.staysError(ctx, err)
}

// staysError adds to an error what can be done with the run that stays on its machines.
func (c *client) staysError(ctx context.Context, err error) error {
	remains := "The run stays on its machines. The same command attaches to it again, and this one stops and fetches it:\n  " +
		stopCommand(c.dir).String()
	if !IsDispatched(string(c.dir)) {
		remains = "The run stays on its machines. 'dlnode stop' takes its directory at any place, and this command gives it a new one:\n  " +
			on(advice.Dlnode("runs adopt", c.rec.ID), c.rec.Pods, namesOf(c.machines)).String()
	}
	if c.outbox != nil {
		remains += "\nUntil a command attaches, training waits at the end of the epoch."
	}
	if ctx.Err() != nil {
		return &DetachedError{remains}
	}
	return fmt.Errorf("%w\n%s", err, remains)
}

// IncompleteError reports that a run was stopped and fetched as far as possible, but stays on its machines.
type IncompleteError struct {
	Dir   rundir.Dir
	Has   Fetched
	Risks string // why a machine may have more, with one machine on each line

	resumable bool // the other machines can continue the run
}

func (c *client) incomplete(risks string) error {
	return &IncompleteError{c.dir, c.fetched(), risks, !c.rec.hasEarlyPods()}
}

func (e *IncompleteError) Error() string {
	next := "For a machine that will never return, see 'dlnode runs --help'. "
	if e.resumable && !e.Has.Final {
		next = "With an unchanged job, the run's command resumes it, also with a host's new address. " + next
	}
	return fmt.Sprintf("%s has %s, but the run stays on its machines:\n  %s\n%s",
		e.Dir, e.Has.Text, strings.ReplaceAll(e.Risks, "\n", "\n  "), next+advice.To("To try again", stopCommand(e.Dir)))
}
