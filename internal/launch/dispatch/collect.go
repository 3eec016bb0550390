package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/pipe"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/train/report"
)

const (
	stopLimit   = 5 * time.Minute // for the nodes to write their checkpoints
	reachLimit  = time.Minute     // for a machine that holds the run to answer
	maxAttempts = 5               // of fetching the result
)

// stop stops the run and collects it.
func (c *client) stop(ctx context.Context) (report.Result, error) {
	defer c.watchAll(ctx)()
	return c.conclude(ctx)
}

// stopForOther stops a run to which another command is attached. That command updates the record and fetches the
// result.
func (c *client) stopForOther(ctx context.Context) (report.Result, error) {
	defer c.watchAll(ctx)()
	c.rec.Stopping, c.readOnly = true, true
	var last report.Result
	err := c.await(ctx, func() (bool, error) {
		for _, m := range c.filter(func(m *machine) bool { return m.report.Result != nil && m.report.Result.Step >= last.Step }) {
			last = *m.report.Result
		}
		if !files.Exists(c.dir.Machines()) {
			return true, nil
		}
		if time.Since(c.began) > stopLimit {
			return false, fmt.Errorf("the command that uses %s has not fetched the run", c.dir)
		}
		return false, c.giveOrders()
	})
	return last, err
}

// conclude stops the run unless it has ended, fetches its result, and removes it from the machines.
func (c *client) conclude(ctx context.Context) (result report.Result, err error) {
	failure := c.fatal()
	if c.local != nil && len(c.filter(func(m *machine) bool { return m.dropped == nil })) == 0 {
		failure = cmp.Or(failure, c.noMachine())
	}
	for attempt := 1; ; attempt++ {
		if err = c.awaitEnd(ctx); err == nil {
			result, err = c.fetch(ctx)
		}
		if err == nil && !result.Finished {
			err = c.checkComplete(result)
		}
		if !errors.Is(err, pipe.ErrLost) || attempt == maxAttempts || ctx.Err() != nil {
			break
		}
		c.log.Warn("the copy is interrupted, and will resume", "error", err)
		for _, m := range c.filter(func(m *machine) bool { return m.link != nil && notify.Closed(m.link.Done()) }) {
			m.link, m.report = nil, host.Report{} // its watcher has not yet reported the lost connection
		}
	}
	if err != nil {
		return result, c.abandon(ctx, errors.Join(failure, err))
	}
	return result, errors.Join(failure, c.removeAll(ctx))
}

// awaitEnd waits until a node has finished the run, or until the nodes of all connected machines have stopped.
func (c *client) awaitEnd(ctx context.Context) error {
	began := time.Now()
	return c.await(ctx, func() (bool, error) {
		if tried, _ := c.allTried(); !tried {
			return false, nil
		}
		if len(c.inPhase(host.Finished)) > 0 {
			return true, nil
		}
		used := c.filter(func(m *machine) bool { return m.link != nil && m.Used })
		busy := slices.DeleteFunc(slices.Clone(used), func(m *machine) bool { return m.report.Phase.Ended() })
		if len(busy) == 0 {
			ahead := c.ahead()
			if len(ahead) > 0 {
				c.sayOnce("waiting for " + namesOf(ahead) + ", which may have a later checkpoint")
			}
			return len(ahead) == 0 || time.Since(began) > reachLimit, nil
		}
		if time.Since(began) > stopLimit {
			return false, fmt.Errorf("%s has not stopped within %s", namesOf(busy), stopLimit)
		}
		if !c.rec.Stopping {
			c.rec.Stopping, c.unsaved, c.seeding = true, true, nil
			c.log.Info("stopping the run on " + namesOf(used) + " at a checkpoint")
			if notify.Closed(c.stopped) {
				c.log.Info("another Ctrl-C leaves the rest to the next command")
			}
		}
		return false, c.giveOrders()
	})
}

// ahead returns the unreachable machines that may have a later checkpoint than any connected machine.
func (c *client) ahead() []*machine {
	newest, trained := uint64(0), false
	for _, m := range c.filter(func(m *machine) bool { return m.link != nil }) {
		newest, trained = max(newest, m.Newest), trained || m.report.Result != nil && m.report.Ready != nil
	}
	return c.filter(func(m *machine) bool {
		return m.link == nil && m.Used && (m.Newest > newest || c.rec.Seeded && !trained)
	})
}

// checkComplete returns an error if a machine may have steps that were not fetched, which removing the unfinished run
// would lose.
func (c *client) checkComplete(fetched report.Result) error {
	lacks := fmt.Sprintf("%s has the checkpoint of step %d, but ", c.dir, fetched.Step)
	if ahead := c.ahead(); len(ahead) > 0 {
		return errors.New(lacks + namesOf(ahead) + " does not answer, and may have a later one")
	}
	if later := c.filter(func(m *machine) bool { return m.link != nil && m.Newest > fetched.Transition }); len(later) > 0 {
		return errors.New(lacks + "the later one of " + namesOf(later) + " can't be fetched")
	}
	for _, m := range c.inPhase(host.Stopped) {
		if r := m.report.Result; r != nil && r.Step > fetched.Step {
			c.sayOnce(fmt.Sprintf("warning: %s had reached step %d, but could not write its checkpoint", m.Name, r.Step))
		}
	}
	return nil
}

// fetch copies the files of all nodes, and then the newest checkpoint. The checkpoint comes last, since it marks a
// finished run as fetched.
func (c *client) fetch(ctx context.Context) (result report.Result, err error) {
	c.flush()
	c.setTraining(false)
	sources := c.filter(func(m *machine) bool { return m.link != nil && m.Used })
	slices.SortStableFunc(sources, func(a, b *machine) int {
		return cmp.Or(cmp.Compare(b.report.Newest, a.report.Newest), cmp.Compare(rank[b.report.Phase], rank[a.report.Phase]))
	})
	for _, m := range sources {
		if err := c.fetchNode(ctx, m); err != nil && m.report.Newest > 0 {
			c.log.Warn("cannot fetch the journal of "+m.Name, "error", err)
		}
	}
	if c.local != nil {
		result.Step = c.local.step
	}
	for _, m := range sources {
		if m.report.Newest == 0 {
			break
		}
		fetched, err := c.fetchResult(ctx, m)
		if err == nil {
			return fetched, nil
		}
		err = fmt.Errorf("cannot fetch the checkpoint from %s: %w", m.Name, err)
		if errors.Is(err, pipe.ErrLost) || ctx.Err() != nil {
			return result, err
		}
		c.log.Warn(err.Error())
	}
	return result, nil
}

// rank breaks ties between nodes with the same checkpoint: a later phase has more results, such as the scores.
var rank = map[host.Phase]int{host.Finished: 3, host.Scoring: 2, host.Stopped: 1}

// fetchResult copies the scores and the newest checkpoint of a machine.
func (c *client) fetchResult(ctx context.Context, m *machine) (result report.Result, err error) {
	if err := c.fetchFile(ctx, m, c.dir.Scores()); err != nil {
		return result, err
	}
	dir := c.rec.Checkpoints
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(string(c.dir), dir)
	}
	path, err := host.CopyCheckpoint(ctx, m.link.Conn, dir, c.rec.Invitation.Run, m.report.Newest, func(t host.Transfer) { c.showTransfer(m.Name, t) })
	if err != nil {
		return result, err
	}
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return result, err
	}
	if _, err := store.Prune(c.rec.Invitation.Run, m.report.Newest, c.rec.Invitation.Keep); err != nil {
		c.log.Warn("cannot remove old checkpoints", "error", err)
	}
	result = *cmp.Or(m.report.Result, &result)
	result.Transition = m.report.Newest
	result.Checkpoint, result.Standby, result.Step = path, false, store.Find(c.rec.Invitation.Run, m.report.Newest).Manifest.Step
	return result, nil
}

// fetchNode copies the files that describe a node's work, such as its journal.
func (c *client) fetchNode(ctx context.Context, m *machine) error {
	dir := c.dirOf(m.Machine)
	for _, path := range []string{dir.Journal(), dir.About(), dir.Samples()} {
		if err := c.fetchFile(ctx, m, path); err != nil {
			return err
		}
	}
	return nil
}

// fetchFile replaces a local file by the file of the same name in a machine's run directory, if that file exists.
func (c *client) fetchFile(ctx context.Context, m *machine, path string) error {
	name := host.CallFile + filepath.Base(path)
	if _, err := m.link.Call(ctx, pipe.Request{Name: name}); err != nil {
		return files.IgnoreMissing(err)
	}
	partial := path + ".copy"
	if err := cmp.Or(os.MkdirAll(filepath.Dir(path), 0o777), files.RemoveAll(partial)); err != nil {
		return err
	}
	progress := func(done, total int64) {
		c.showTransfer(m.Name, host.Transfer{What: filepath.Base(path), Done: done, Total: total})
	}
	if err := host.CopyFile(ctx, m.link.Conn, name, partial, progress); err != nil {
		return errors.Join(err, files.RemoveAll(partial))
	}
	return files.Rename(partial, path)
}

// removeAll removes the run from the machines, reports what could not be removed, and deletes the record.
func (c *client) removeAll(ctx context.Context) error {
	used := c.filter(func(m *machine) bool { return m.Used })
	errs := make([]error, len(used))
	var removing sync.WaitGroup
	for i, m := range used {
		errs[i] = cmp.Or(m.trouble, errors.New("no answer"))
		if m.link != nil {
			removing.Go(func() { errs[i] = m.link.CallJSON(ctx, host.CallRemove, c.rec.ID, nil) })
		}
	}
	removing.Wait()
	gone, releaseErr := c.platform.release(ctx)
	if ctx.Err() != nil {
		return c.abandon(ctx, context.Cause(ctx))
	}
	var left []*Machine
	var reasons string
	for i, m := range used {
		if errs[i] != nil && !gone {
			left, reasons = append(left, m.Machine), fmt.Sprintf("%s\n  %s: %v", reasons, m.Name, errs[i])
		}
	}
	if releaseErr != nil {
		reasons += fmt.Sprintf("\n  %v", releaseErr)
	}
	if reasons != "" {
		c.log.Warn("a node and a copy of the data may be left:" + reasons + "\nTo remove them:\n  " + strings.Join(c.platform.removal(left), "\n  "))
	}
	if releaseErr != nil { // the next command tries again
		c.rec.Machines, c.rec.Seeded, c.rec.Stopping = nil, false, true
		return c.save()
	}
	return files.IgnoreMissing(files.Remove(c.dir.Machines()))
}

// abandon returns the error for a command that ends before its run is fetched, with instructions for the run that stays
// on the machines. If no machine has files of the run, it removes the run instead.
func (c *client) abandon(ctx context.Context, err error) error {
	var used []*Machine
	for _, m := range c.filter(func(m *machine) bool { return m.Used }) {
		used = append(used, m.Machine)
	}
	if used == nil && (ctx.Err() == nil || c.rec.Pods == nil) {
		return errors.Join(err, c.removeAll(context.WithoutCancel(ctx)))
	}
	remains := "The run stays on its machines. The same command attaches to it again, and this one stops and fetches it:\n  " +
		shell.Local().Join([]string{"dlnode", "stop", string(c.dir)})
	if ctx.Err() != nil {
		return &DetachedError{remains}
	}
	removal := strings.Join(c.platform.removal(used), "\n  ")
	return fmt.Errorf("%w\n%s\nTo give up what is not fetched, delete %s, and run:\n  %s", err, remains, c.dir.Machines(), removal)
}
