package host

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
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
func (d Dir) seededMark() string { return d.path("seeded") }
func (d Dir) pieces() string     { return d.path("pieces") } // temporary pieces of weights that are not cached
func (d Dir) run() rundir.Dir    { return rundir.Dir(d.path("run")) }

// orders reads the orders, or returns nil if the directory has none.
func (d Dir) orders() (*Orders, error) { return files.ReadOptionalJSON[*Orders](d.ordersFile()) }

// ordersOf is like orders, but fails unless the orders belong to the run with the given ID.
func (d Dir) ordersOf(id string) (*Orders, error) {
	o, err := d.orders()
	if o != nil && o.ID != id {
		return nil, errors.New("it trains the same job for another run directory; choose another name with --dir")
	}
	return o, err
}

// state reads the node's state. It returns the zero State if there is no state, or if the node failed in an earlier
// attempt.
func (d Dir) state(o *Orders) (State, error) {
	s, err := files.ReadOptionalJSON[State](d.stateFile())
	if errors.As(err, new(*json.SyntaxError)) { // a power failure has truncated the file
		return State{}, nil
	}
	if o != nil && s.Phase == Failed && !s.Fatal && s.Attempt != o.Attempt {
		return State{Memory: s.Memory}, err
	}
	return s, err
}

// lock takes the lock that Keep holds while it carries out orders. It returns files.ErrLocked if another process holds
// the lock until ctx ends.
func (d Dir) lock(ctx context.Context) (io.Closer, error) {
	for {
		lock, err := files.Lock(d.path("lock"), os.O_CREATE)
		if !errors.Is(err, files.ErrLocked) || !notify.Wait(ctx, nil, pollInterval) {
			return lock, err
		}
	}
}

// isKept reports whether a Keep process is carrying out the orders.
func (d Dir) isKept() (bool, error) {
	lock, err := files.Lock(d.path("lock"), os.O_CREATE)
	if errors.Is(err, files.ErrLocked) {
		return true, nil
	}
	if errors.Is(err, errors.ErrUnsupported) {
		return false, fmt.Errorf("the file system of %s has no locks; make ~/.dlnode a link to a directory on a local disk", d)
	}
	return false, errors.Join(err, lock.Close())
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
