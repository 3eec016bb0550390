package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/node/swarm"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A Dir is the directory with a machine's files of one run, except the weights that are cached for later runs. Only its
// owner can enter it.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

func (d Dir) ordersFile() string { return d.path("orders.json") }
func (d Dir) stateFile() string  { return d.path("state.json") }
func (d Dir) linesFile() string  { return d.path("lines.jsonl") }
func (d Dir) logFile() string    { return d.path("log") }
func (d Dir) socket() string     { return d.path("socket") }
func (d Dir) seededMark() string { return d.path("seeded") }
func (d Dir) formerFile() string { return d.path("former.json") }
func (d Dir) pieces() string     { return d.path("pieces") } // temporary pieces of weights that are not cached
func (d Dir) run() rundir.Dir    { return rundir.Dir(d.path("run")) }

// orders reads the orders, or returns nil if the directory has none.
func (d Dir) orders() (*Orders, error) {
	o, err := files.ReadOptionalJSON[*Orders](d.ordersFile())
	if o != nil && o.work() == nil {
		return nil, fmt.Errorf("%s is from a later release of dlnode", d)
	}
	if o != nil && files.Exists(d.stopMark(o)) {
		o.Stop, o.Hold = true, false
	}
	return o, err
}

// stopMark returns the file that stands for Orders.Stop if the orders could not be stored. A greater Orders.Resumes
// cancels it, like any stop.
func (d Dir) stopMark(o *Orders) string { return d.path(fmt.Sprint("stop-", o.Resumes)) }

// markStop creates the stopMark. It is empty, since most full disks still take an empty file.
func (d Dir) markStop(o *Orders) error { return os.WriteFile(d.stopMark(o), nil, 0o600) }

// isRemoved reports whether the orders are gone. A disk that fails may only hide them, which does not count.
func (d Dir) isRemoved() bool {
	_, err := os.Stat(d.ordersFile())
	return errors.Is(err, os.ErrNotExist)
}

// ordersOf is like orders, but fails unless the orders belong to the run with the given ID.
func (d Dir) ordersOf(id string) (*Orders, error) {
	o, err := d.orders()
	if o != nil && o.ID != id {
		return nil, errors.New("it belongs to " + otherRun)
	}
	return o, err
}

// otherRun is part of the error of ordersOf in every release.
const otherRun = "another run directory"

// IsForeign reports whether a call has failed because the machine's directory belongs to another run.
func IsForeign(err error) bool { return err != nil && strings.Contains(err.Error(), otherRun) }

func (d Dir) writeOrders(o *Orders) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return files.ReplaceAs(d.ordersFile(), text, 0o600, -1)
}

// leaveLimit is how long a node may take to leave.
const leaveLimit = 2 * time.Minute

var errNotOrdered = errors.New("cannot order its node to leave")

// pause makes the node save its state and leave, and returns the directory's lock. o is the current orders, or nil.
func (d Dir) pause(ctx context.Context, o *Orders) (io.Closer, error) {
	if kept, err := d.isKept(Silence); err != nil {
		return nil, err
	} else if kept && o != nil {
		hold := *o
		hold.Hold = true
		if err := d.writeOrders(&hold); err != nil {
			return nil, fmt.Errorf("%w: %w", errNotOrdered, err)
		}
	}
	return d.awaitNode(ctx)
}

// awaitNode waits for a node that is leaving, and returns the directory's lock.
func (d Dir) awaitNode(ctx context.Context) (io.Closer, error) {
	ctx, cancel := context.WithTimeout(ctx, leaveLimit)
	defer cancel()
	lock, err := d.lockUnlessLingering(ctx)
	if err != nil {
		return nil, fmt.Errorf("its node has not ended: %w", err)
	}
	return lock, nil
}

// A lingerError reports that a keeper holds the directory's lock until the disk takes its results.
type lingerError struct{ why string }

func (e lingerError) Error() string { return e.why }

// lockUnlessLingering is like lock, but does not wait for a keeper that lingers.
func (d Dir) lockUnlessLingering(ctx context.Context) (io.Closer, error) {
	for {
		attempt, cancel := context.WithTimeout(ctx, 2*followInterval)
		lock, err := d.lock(attempt)
		cancel()
		if !errors.Is(err, files.ErrLocked) || ctx.Err() != nil {
			return lock, err
		}
		var v keeperView
		if d.askKeeper(ctx, keeperReport, noLines, &v) == nil && v.Lingers != "" {
			return nil, lingerError{v.Lingers}
		}
	}
}

// state reads the node's state. It has no phase if there is no state, if the node failed in an earlier attempt, or if
// its last checkpoint has not reached the disk.
func (d Dir) state(o *Orders) (State, error) {
	s, err := files.ReadOptionalJSON[State](d.stateFile())
	if errors.As(err, new(*json.SyntaxError)) { // a power failure has truncated the file
		return State{}, nil
	}
	failedEarlier := o != nil && s.Phase == Failed && !s.Fatal && s.Attempt != o.Attempt
	if failedEarlier || s.Unsaved != nil {
		return State{Memory: s.Memory, Unsaved: s.Unsaved}, err
	}
	return s, err
}

// lock takes the lock that Keep holds while it carries out orders. It returns files.ErrLocked if the directory is kept
// until ctx ends. Its callers change the directory, so it does not rely on the clock of another host.
func (d Dir) lock(ctx context.Context) (io.Closer, error) {
	for {
		if kept, err := d.isKept(math.MaxInt64); err != nil {
			return nil, err
		} else if !kept {
			if lock, err := files.Lock(d.path("lock"), os.O_CREATE); !errors.Is(err, files.ErrLocked) {
				return lock, err
			}
		}
		if !notify.Wait(ctx, nil, pollInterval) {
			return nil, files.ErrLocked
		}
	}
}

// isKept reports whether a Keep process is carrying out the orders. A file server may lose its lock, so its socket and
// its progress count too. Progress is not awaited if the last is older than maxAge.
func (d Dir) isKept(maxAge time.Duration) (bool, error) {
	lock, err := files.Lock(d.path("lock"), 0) // creates nothing, since the directory may belong to another run
	if errors.Is(err, files.ErrLocked) {
		return true, nil
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return false, fmt.Errorf("the file system of %s has no locks; make ~/.dlnode a link to a directory on a local disk", d)
	}
	if err := errors.Join(files.IgnoreMissing(err), lock.Close()); err != nil {
		return false, err
	}
	conn, err := net.Dial("unix", d.socket())
	if err == nil {
		return true, conn.Close()
	}
	return os.IsTimeout(err) || d.progresses(maxAge), nil // the backlog of a frozen keeper fills up
}

// progressWatch is how long the state of a running node must stay unchanged for its keeper to count as dead.
const progressWatch = 4 * followInterval

// progresses reports whether a keeper still writes the state of a running node.
func (d Dir) progresses(maxAge time.Duration) bool {
	first, err := d.state(nil) // the callers report a state that cannot be read
	runs := err == nil && first.Phase != "" && !first.Phase.Ended()
	if !runs || first.Heard.IsZero() || time.Since(first.Heard) > maxAge {
		return false
	}
	for range progressWatch / pollInterval {
		time.Sleep(pollInterval)
		if s, err := d.state(nil); err == nil && !s.Heard.Equal(first.Heard) {
			return s.Phase != ""
		}
	}
	return false
}

// pollInterval is the time between two reads of a file that the other process writes.
const pollInterval = 50 * time.Millisecond

// allData is the size limit for a node's copy of the data. It is practically unlimited, since the client may
// disconnect.
const allData = math.MaxInt64 / 2

// basesCache returns the cache of the weights that a machine keeps for later runs. dir is "" if it keeps no weights.
func basesCache(dir string, o *Orders) swarm.Cache {
	if dir == "" || !o.KeepBase {
		return swarm.Cache{}
	}
	return swarm.Cache{Dir: dir, Limit: run.PeersCache}
}
