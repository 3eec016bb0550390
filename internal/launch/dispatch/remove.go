package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/dlnode/dlnode/internal/data/diag"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/shell"
)

// removals returns the requests that remove the run from a connected machine, by node. Unless discard is true, the
// machine rejects a request if it has advanced since its last report.
func (c *client) removals(m *machine, discard bool) map[string]host.Removal {
	all := map[string]host.Removal{}
	for node, saved := range m.dirs() {
		if discard {
			saved.Newest = math.MaxUint64
		}
		all[node] = host.Removal{ID: c.rec.ID, UpTo: saved.Newest}
	}
	return all
}

var errAdvanced = errors.New("it has saved a later checkpoint meanwhile")

// removeFrom deletes a machine's own directory, or the other directories of the run that it sees.
func (c *client) removeFrom(ctx context.Context, m *machine, discard, own bool) error {
	if m.conn == nil {
		return cmp.Or(m.trouble, errors.New("no answer"))
	}
	for node, request := range c.removals(m, discard) {
		peer, gone := m.conn.peer(c.rec.dirOf(node)), false
		if own != (node == m.Node) {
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

// removeAll removes the run from the machines, reports what could not be removed, and deletes the record.
func (c *client) removeAll(ctx context.Context, discard bool) error {
	defer c.awaiting("the run to be removed from its machines")()
	errs := each(len(c.machines), func(i int) error { return c.removeFrom(ctx, c.machines[i], discard, true) })
	var left []*machine
	var reasons string
	for i, m := range c.machines {
		if errs[i] == nil { // one machine after another, since they may share a disk
			errs[i] = c.removeFrom(ctx, m, discard, false)
		}
		switch {
		case errs[i] == errAdvanced:
			m.Settled = false
			return errors.Join(c.save(), fmt.Errorf("the run stays on %s: %w; repeat the command", m.Name, errAdvanced))
		case errs[i] != nil && m.Used && !m.isGone():
			left, reasons = append(left, m), fmt.Sprintf("%s\n  %s: %v", reasons, m.Name, errs[i])
		}
	}
	if ctx.Err() != nil {
		return c.staysError(ctx, nil)
	}
	if pods := c.rec.Pods; pods != nil && pods.Created != nil && !c.sharesPods(ctx) {
		c.rec.Machines, c.rec.Seeded, c.rec.Stopping = nil, false, true // after a failure, only the objects are left
		if err := c.save(); err != nil {
			return err
		}
		if err := pods.release(ctx); err != nil {
			return fmt.Errorf("cannot delete the objects of the run: %w\nThe same command tries again", err)
		}
	} else if left != nil {
		c.log.Warn("a node and a copy of the data may be left:" + reasons + "\nTo remove them:\n  " +
			runsCommand("remove", c.rec.ID, c.rec.Pods, namesOf(left)) + " --discard")
	}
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
	shared := c.filter(func(m *machine) bool { return host.IsForeign(m.trouble) })
	if len(shared) > 0 {
		c.log.Warn("the StatefulSet " + c.rec.Pods.Name + " stays, since another run uses " + diag.List(namesOf(shared)))
	}
	return len(shared) > 0
}

// abandon returns the error for a command that ends before its run is fetched. If no machine has files of the run, it
// removes the run.
func (c *client) abandon(ctx context.Context, err error) error {
	unused := !c.rec.Seeded && len(c.filter(func(m *machine) bool { return m.Used })) == 0
	hasObjects := c.rec.Pods != nil && c.rec.Pods.Created != nil // deleting them takes too long after a signal
	if unused && (ctx.Err() == nil || !hasObjects) {
		return errors.Join(err, c.removeAll(context.WithoutCancel(ctx), false))
	}
	return c.staysError(ctx, err)
}

// staysError adds to an error what can be done with the run that stays on its machines.
func (c *client) staysError(ctx context.Context, err error) error {
	remains := "The run stays on its machines. The same command attaches to it again, and this one stops and fetches it:\n  " +
		shell.Local().Join([]string{"dlnode", "stop", string(c.dir)})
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
}

func (c *client) incomplete(risks string) error {
	return &IncompleteError{c.dir, c.fetched(), risks}
}

func (e *IncompleteError) Error() string {
	return fmt.Sprintf("%s has %s, but the run stays on its machines:\n  %s\n"+
		"The run's command resumes it, also with a host's new address, and 'dlnode stop' tries again. "+
		"For a machine that will never return, see 'dlnode runs --help'",
		e.Dir, e.Has.Text, strings.ReplaceAll(e.Risks, "\n", "\n  "))
}
