package rendezvous

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

const (
	heartbeat = time.Second
	patience  = 10 // heartbeats
	poll      = 100 * time.Millisecond
)

// Member is a node in a shared run directory. It is safe for concurrent use.
type Member struct {
	Dir
	Number int // no other node of the run has had it

	leads   atomic.Bool
	stop    context.CancelFunc
	beating sync.WaitGroup

	mu       sync.Mutex
	beats    int
	addr     string           // for gossip; "" until Publish
	complete []Stage          // by this node
	earlier  map[int]sighting // of the nodes with lower numbers
}

// sighting is the text of an entry, and the observer's heartbeat at which it first had that text.
type sighting struct {
	text string
	beat int
}

// Enter adds a node. Once ctx has ended, it keeps its role: all nodes are usually stopped together, and would otherwise lead in turn. warn
// receives the first of a series of failed heartbeats. The caller must call Close.
func (d Dir) Enter(ctx context.Context, warn func(error)) (*Member, error) {
	m, err := d.newMember()
	if err == nil {
		err = m.beat(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("shared run directory: %w", err)
	}
	open, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.beating.Go(func() {
		for failing := false; notify.Wait(open, nil, heartbeat); {
			err := m.beat(ctx)
			if err != nil && !failing {
				warn(err)
			}
			failing = err != nil
		}
	})
	return m, nil
}

// newMember takes the next number.
func (d Dir) newMember() (*Member, error) {
	used, err := numbered(d.Path, rundir.NodePrefix)
	if err != nil {
		return nil, err
	}
	m := &Member{Dir: d, Number: slices.Max(append(used, d.released(Prepared), d.released(Ended))), earlier: map[int]sighting{}}
	for {
		m.Number++
		if err := m.claim(); !errors.Is(err, fs.ErrExist) {
			return m, err
		}
	}
}

// claim creates the entry, which every later node therefore sees, and then the directory, which keeps the number from being used again.
func (m *Member) claim() error {
	if err := m.write(os.O_EXCL); err != nil {
		return err
	}
	if err := os.Mkdir(m.NodeDir(), 0o777); err != nil {
		return errors.Join(err, files.Remove(m.entry(m.Number)))
	}
	return nil
}

// NodeDir returns the directory that only this node writes to.
func (m *Member) NodeDir() string { return string(rundir.Dir(m.Path).Node(rundir.NodeName(m.Number))) }

// write overwrites the entry in place, which costs a file server least. A torn read is a sign of life like any other.
func (m *Member) write(flag int) error {
	f, err := files.OpenStoredFile(m.entry(m.Number), os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(f, "%-12d %-64s\n", m.beats, m.addr)
	return errors.Join(err, f.Close()) // NFS shows a write to other hosts when the file is closed
}

// beat is one heartbeat. A node that can't write still watches the others, so that it never waits for a dead one.
func (m *Member) beat(ctx context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.beats++
	unwritten := m.write(0)
	numbers, unlisted := m.entries()
	if ctx.Err() == nil && unlisted == nil {
		m.leads.Store(m.isFirst(numbers) && m.released(Ended) < m.Number)
	}
	return errors.Join(unwritten, unlisted, m.release(numbers))
}

// isFirst reports whether all earlier nodes have left or died. It removes the entries of the dead.
func (m *Member) isFirst(numbers []int) bool {
	first := true
	earlier, _ := slices.BinarySearch(numbers, m.Number)
	for _, number := range numbers[:earlier] {
		text, _ := files.ReadStored(m.entry(number), files.MaxText) // an unreadable entry is no sign of life
		switch last, known := m.earlier[number]; {
		case !known || last.text != string(text):
			m.earlier[number] = sighting{string(text), m.beats}
			if known {
				return false // so a node usually reads a single entry
			}
			first = false
		case m.beats-last.beat < patience:
			first = false
		default:
			_ = files.Remove(m.entry(number)) // if it stays, it only delays the next node
		}
	}
	return first
}

// release tells the given nodes which stages are complete, if this one leads.
func (m *Member) release(numbers []int) (err error) {
	last := slices.Max(append(numbers, m.Number))
	for _, s := range m.complete {
		if m.Leads() && m.released(s) < last {
			err = errors.Join(err, files.WriteJSON(m.file(string(s)), last))
		}
	}
	return err
}

// Leads reports whether this node is the leader. No node succeeds a leader that has completed Ended, except those that enter later.
func (m *Member) Leads() bool { return m.leads.Load() }

// Await waits until the leader has completed a stage, or this node has become the leader. It returns false if ctx has ended.
func (m *Member) Await(ctx context.Context, s Stage) bool {
	for pause := poll; !m.Leads() && max(m.released(s), m.released(Ended)) < m.Number; pause = min(pause+poll, heartbeat) {
		if !notify.Wait(ctx, nil, pause) {
			break
		}
	}
	return ctx.Err() == nil
}

// Gather returns how many of the wanted nodes have entered. The leader first gives the missing ones some time.
func (m *Member) Gather(ctx context.Context, want int) int {
	ctx, cancel := context.WithTimeout(ctx, patience*heartbeat)
	defer cancel()
	for {
		numbers, _ := m.entries() // the heartbeat reports an error
		if len(numbers) >= want || !m.Leads() || !notify.Wait(ctx, nil, poll) {
			return min(len(numbers), want)
		}
	}
}

// Complete records that this node has completed a stage. That ends Await for the others, as soon and as long as this node leads.
func (m *Member) Complete(s Stage) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Contains(m.complete, s) {
		m.complete = append(m.complete, s)
	}
	numbers, err := m.entries()
	return errors.Join(err, m.release(numbers))
}

// Publish sets the gossip address of this node.
func (m *Member) Publish(addr string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.addr = addr
	return m.write(0)
}

// Close removes the entry, so that the next node takes over at its next heartbeat.
func (m *Member) Close() error {
	m.stop()
	m.beating.Wait()
	return files.IgnoreMissing(files.Remove(m.entry(m.Number)))
}
