package startup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

const clickJob = `seed: 1
data:
  csv: {path: log.parquet, in_place: true, target: y, ignore: [user], missing: median}
model: [dense: {units: 1, activation: sigmoid}]
loss: binary_crossentropy
batch: {global: 96, microbatch: 24}
epochs: 2
`

// A tableNode is a node with its own copy of a table, and its own cache.
type tableNode struct {
	Config
	t      *testing.T
	ready  chan string   // receives its gossip address
	waits  chan struct{} // closed when it says that it waits for the fit
	onWait sync.Once
	done   chan struct{}
	result report.Result
	err    error
}

func newTableNode(t *testing.T, name string, minNodes int, join ...string) *tableNode {
	n := &tableNode{t: t, ready: make(chan string, 8), waits: make(chan struct{}), done: make(chan struct{})}
	j, err := job.Parse("clicks.yaml", []byte(clickJob))
	n.must(err)
	n.Job, n.Dir, n.ShareFit = j, t.TempDir(), true
	n.Gossip = cluster.Config{Name: name, Join: join}
	n.Settings = agent.Settings{Threads: 1, MinNodes: minNodes, NoStandby: true}
	n.Loader.Env = dataset.Env{Dir: t.TempDir(), CacheDir: t.TempDir()}
	n.fitLimits = agent.FitLimits{Join: time.Hour, Claim: 3 * time.Second, Total: time.Hour}
	n.Log = slog.New(slog.NewTextHandler(n, nil))
	n.Line = func(l report.Line) {
		if l.Ready != nil {
			n.ready <- l.Ready.Gossip
		}
	}
	n.writeTable(parquetfile.Encode(parquetfile.ClickLog(0, 600), 100))
	return n
}

func (n *tableNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *tableNode) writeTable(file []byte, err error) {
	n.must(err)
	n.must(os.WriteFile(filepath.Join(n.Loader.Env.Dir, "log.parquet"), file, 0o644))
}

// Write receives the log.
func (n *tableNode) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "to read the table's sample") {
		n.onWait.Do(func() { close(n.waits) })
	}
	return len(line), nil
}

func (n *tableNode) start() *tableNode {
	ctx, cancel := context.WithTimeout(n.t.Context(), 2*time.Minute) // ends a node that hangs
	go func() {
		defer close(n.done)
		defer cancel()
		n.result, n.err = Run(ctx, n.Config)
	}()
	n.t.Cleanup(func() { <-n.done })
	return n
}

// receive waits for a channel of a running node.
func receive[T any](n *tableNode, from chan T) (value T) {
	n.t.Helper()
	select {
	case value = <-from:
	case <-n.done:
		n.t.Fatalf("%s has ended: %v", n.Gossip.Name, n.err)
	}
	return value
}

// wantFits checks that all nodes end with the state of one process, and how many of them have read the sample.
func wantFits(t *testing.T, want int, nodes ...*tableNode) {
	t.Helper()
	alone := newTableNode(t, "alone", 1)
	alone.Job = nodes[0].Job
	<-alone.start().done
	alone.must(alone.err)
	fits, state := 0, alone.result.StateSHA256
	for _, n := range nodes {
		if <-n.done; n.err != nil || n.result.StateSHA256 != state {
			t.Errorf("%s: error %v, state %s; want %s", n.Gossip.Name, n.err, n.result.StateSHA256, state)
		}
		n.must(filepath.WalkDir(n.Loader.Env.CacheDir, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasPrefix(filepath.Base(path), "fit-") {
				fits++
				return fs.SkipAll
			}
			return err
		}))
	}
	if fits != want {
		t.Errorf("%d nodes have read the sample, want %d", fits, want)
	}
}

// idlePeer starts a node that only gossips, and may claim the fit.
func idlePeer(t *testing.T, claims bool) *cluster.Gossip {
	fact := view.Fact{ID: "idle", Incarnation: 1, Addr: "127.0.0.1:0", Founder: claims}
	cfg := cluster.Config{Name: fact.ID, Incarnation: fact.Incarnation, Log: slog.New(slog.DiscardHandler)}
	g, err := cluster.Start(cfg, fact, func(cluster.Event) {})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(g.Close)
	return g
}

func TestOneNodeReadsTheSampleForThoseThatStartWithItOrLater(t *testing.T) {
	t.Parallel()
	seed := idlePeer(t, false).Addr()
	var nodes []*tableNode
	for i := range 3 {
		nodes = append(nodes, newTableNode(t, fmt.Sprint("n", i), 4, seed).start())
	}
	late := newTableNode(t, "late", 4, receive(nodes[0], nodes[0].ready)).start()
	wantFits(t, 1, append(nodes, late)...)
}

func TestAnotherNodeReadsTheSampleIfTheFirstDies(t *testing.T) {
	t.Parallel()
	first := idlePeer(t, true)
	a := newTableNode(t, "a", 2, first.Addr()).start()
	receive(a, a.waits)
	b := newTableNode(t, "b", 2, first.Addr()).start()
	receive(b, b.waits)
	first.Close()
	wantFits(t, 1, a, b)
}

func TestANodeReadsTheSampleIfTheFirstHangs(t *testing.T) {
	t.Parallel()
	n := newTableNode(t, "a", 1, idlePeer(t, true).Addr())
	n.fitLimits.Total = time.Second
	wantFits(t, 1, n.start())
}

func TestANodeReadsTheSampleOfARunWithNumerics10(t *testing.T) {
	t.Parallel()
	first := newTableNode(t, "first", 2)
	first.Job.Resume(10)
	second := newTableNode(t, "second", 2, receive(first.start(), first.ready))
	wantFits(t, 2, first, second.start())
}

func TestANodeThatSharesTheFitIsRefusedIfItDiffers(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	for name, c := range map[string]struct {
		change func(n *tableNode)
		want   any
	}{
		"job":      {func(n *tableNode) { n.Job.Seed++ }, new(*replica.IncompatibleError)},
		"no table": {func(n *tableNode) { n.Loader.Env.Dir = n.t.TempDir() }, new(run.DataError)},
		"rows": {func(n *tableNode) {
			n.writeTable(parquetfile.Encode(parquetfile.ClickLog(1, 601), 100))
		}, new(*replica.IncompatibleError)},
		"only a page": {func(n *tableNode) {
			n.writeTable(parquetfile.Disguise(parquetfile.ClickLog(0, 600), 100, 1, "price"))
		}, new(*replica.IncompatibleError)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := newTableNode(t, "first", 2).start()
			addr := receive(first, first.ready)
			odd := newTableNode(t, "odd", 2, addr)
			c.change(odd)
			if <-odd.start().done; !errors.As(odd.err, c.want) {
				t.Fatalf("the error is %v, want %T", odd.err, c.want)
			}
			wantFits(t, 1, first, newTableNode(t, "second", 2, addr).start())
		})
	}
}
