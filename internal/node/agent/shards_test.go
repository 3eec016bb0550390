package agent

import (
	"context"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

// packedTable is a table of 60 numeric columns, packed with the keys of its records.
type packedTable struct {
	t     *testing.T
	dir   string
	bytes int64 // of all its files
}

func newPackedTable(t *testing.T, rows int) *packedTable {
	const columns = 60
	var text []byte
	for c := range columns {
		text = fmt.Appendf(text, "x%d,", c)
	}
	text = append(text, "y\n"...)
	random := rand.New(rand.NewPCG(1, 2))
	for range rows {
		for range columns {
			text = append(strconv.AppendInt(text, random.Int64N(1000), 10), ',')
		}
		text = append(text, "01"[random.IntN(2)], '\n')
	}
	dir := t.TempDir()
	p := &packedTable{t: t, dir: filepath.Join(dir, "packed")}
	path := filepath.Join(dir, "table.csv")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	spec := p.job(fmt.Sprintf("data: {csv: {path: %q, target: y}}", path)).Data.(dataset.Spec)
	if err := dataset.Pack(t.Context(), spec, dataset.Env{CacheDir: t.TempDir()}, p.dir); err != nil {
		t.Fatal(err)
	}
	err := filepath.WalkDir(p.dir, func(_ string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			p.bytes += must(e.Info())(t).Size()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// job returns a job with eight shards.
func (p *packedTable) job(lines ...string) *job.Job {
	return must(job.Parse("job.yaml", []byte(`
model: [dense: {units: 1, activation: sigmoid}]
loss: binary_crossentropy
optimizer: sgd
batch: {global: 512, microbatch: 64}
validation: {split: 0.1}
epochs: 2
shuffle: shards
`+strings.Join(lines, "\n"))))(p.t)
}

func (p *packedTable) jobAt(path string, lines ...string) *job.Job {
	return p.job(append(lines, fmt.Sprintf("data: {packed: {path: %q}}", path))...)
}

func (p *packedTable) open(ctx context.Context, j *job.Job, env dataset.Env) (*step.Task, error) {
	train, test, err := task.OpenData(ctx, j, env)
	if err != nil {
		return nil, err
	}
	p.t.Cleanup(func() { dataset.Close(train, test) })
	return step.NewTask(j, train, test)
}

func (p *packedTable) local(lines ...string) *step.Task {
	return must(p.open(p.t.Context(), p.jobAt(p.dir, lines...), dataset.Env{}))(p.t)
}

// served returns a task that reads the table from a web server of its own, through a cache of some bytes.
func (p *packedTable) served(d *downloads, cache int64, lines ...string) *step.Task {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.FileServer(http.Dir(p.dir)).ServeHTTP(countedResponse{w, d}, r)
	}))
	p.t.Cleanup(server.Close)
	env := dataset.Env{KeepDir: p.t.TempDir(), KeepBytes: cache}
	return must(p.open(p.t.Context(), p.jobAt(server.URL, lines...), env))(p.t)
}

// joined configures a node that joins by invitation, and so reads the table from its peers.
func (p *packedTable) joined(f *testCluster, name string, nodes int, d *downloads) Config {
	c, j := shardedConfig(f, name, nodes, d), p.jobAt("unknown")
	env := dataset.Env{KeepDir: p.t.TempDir(), KeepBytes: p.bytes * 2}
	c.Task, c.Joined = nil, &Joined{Invitation: Invitation{Run: f.task.Trajectory}}
	c.FromPeers = &FromPeers{Job: j, Open: func(ctx context.Context, others dataset.Source) (*step.Task, error) {
		env.Peers = countedSource{others, d}
		return p.open(ctx, j, env)
	}}
	return c
}

// downloads counts the bytes of the dataset that a node reads from elsewhere.
type downloads struct {
	bytes   atomic.Int64
	byEpoch [3]atomic.Int64 // bytes at the end of the validation after each epoch
}

type countedResponse struct {
	http.ResponseWriter
	*downloads
}

func (c countedResponse) Write(b []byte) (int, error) {
	c.bytes.Add(int64(len(b)))
	return c.ResponseWriter.Write(b)
}

type countedSource struct {
	dataset.Source
	*downloads
}

func (c countedSource) Whole(ctx context.Context, name string, limit int64, check func([]byte) error) ([]byte, error) {
	text, err := c.Source.Whole(ctx, name, limit, check)
	c.bytes.Add(int64(len(text)))
	return text, err
}

func (c countedSource) Part(ctx context.Context, name string, at int64, b []byte, check func(int) error) (int, error) {
	n, err := c.Source.Part(ctx, name, at, b, check)
	c.bytes.Add(int64(n))
	return n, err
}

// shardedConfig configures one of some nodes that keep even shares. Like a node of the command, it stores a ledger.
func shardedConfig(f *testCluster, name string, nodes int, d *downloads) Config {
	c := f.config(name, "", nodes)
	c.MinNodes, c.Even = nodes, true
	c.Accepted = func(ctx context.Context, t *step.Task) {
		if err := run.KeepLedger(ctx, c.Checkpoints, t, nil); err != nil {
			f.t.Error(err)
		}
	}
	c.brake = func(_ context.Context, step uint64) {
		if perEpoch := f.task.StepsPerEpoch(); step%perEpoch == 0 {
			d.byEpoch[step/perEpoch].Store(d.bytes.Load())
		}
	}
	return c
}

// epochs returns the fractions of the table that were read in the first and in the second epoch.
func (p *packedTable) epochs(d *downloads) (first, second float64) {
	first = float64(d.byEpoch[1].Load()) / float64(p.bytes)
	return first, float64(d.byEpoch[2].Load())/float64(p.bytes) - first
}

func TestEachOfFourNodesReadsOnlyItsShards(t *testing.T) {
	t.Parallel()
	table := newPackedTable(t, 40_000)
	want := fitted(t, table.local())
	for _, source := range []string{"a web server", "a peer", "a peer with a web server"} {
		t.Run(source, func(t *testing.T) {
			longtest.Case(t, source != "a peer with a web server")
			checkReadsOfFourNodes(t, table, source, want)
		})
	}
}

func checkReadsOfFourNodes(t *testing.T, table *packedTable, source, want string) {
	f := newCluster(t, table.local())
	var read [4]downloads
	var nodes []Config
	for i, name := range []string{"a", "b", "c", "d"} {
		c := shardedConfig(f, name, len(read), &read[i])
		switch {
		case source == "a web server":
			c.Task = table.served(&read[i], 2*table.bytes)
		case i > 0:
			c = table.joined(f, name, len(read), &read[i])
		case source == "a peer with a web server": // which relays all shards
			c.Task = table.served(new(downloads), table.bytes/2)
		}
		nodes = append(nodes, c)
	}
	f.run(t.Context(), nodes[0], nodes[1:]...)
	f.checkFinished(want)
	for i := range read {
		first, second := table.epochs(&read[i])
		all := float64(read[i].bytes.Load()) / float64(table.bytes)
		t.Logf("node %d reads %.3f, then %.3f, and %.3f in all", i, first, second, all)
		if first > 0.35 || second > 0.01 || first < 0.25 && i > 0 {
			t.Errorf("node %d reads %.3f of the data, then %.3f", i, first, second)
		}
		if all > 0.35 && i > 0 {
			t.Errorf("node %d has read %.3f of the data by the end", i, all)
		}
	}
	if f.out["a"].Assessment == nil {
		t.Error("the first node has not assessed the model")
	}
	if f.reported("has a copy of all data") {
		t.Errorf("a node claims a copy of all data: %q", f.events)
	}
}

func TestWithWindowsTheAdvisedCacheReadsEachByteAboutOnce(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	const windows = "shuffle_window: 1500"
	table := newPackedTable(t, 120_000)
	train := func(ctx context.Context, cache int64, d *downloads, firstStep func(log string)) {
		f := newCluster(t, table.served(d, cache, windows))
		var log testlog.Text
		c := shardedConfig(f, "a", 1, d)
		count, once := c.brake, sync.OnceFunc(func() { firstStep(log.String()) })
		c.Log = log.Logger()
		c.brake = func(ctx context.Context, step uint64) {
			once()
			count(ctx, step)
		}
		f.run(ctx, c)
	}
	advice := regexp.MustCompile(`too small for the 8 shards .* --data-cache (\d+)MiB`)
	var advised []string
	ctx, leave := context.WithCancel(t.Context())
	train(ctx, 1<<20, new(downloads), func(log string) {
		advised = advice.FindStringSubmatch(log)
		leave()
	})
	if advised == nil {
		t.Fatal("a cache of 1 MiB is not named before the first step")
	}
	cache := must(strconv.ParseInt(advised[1], 10, 64))(t) << 20
	var d downloads
	train(t.Context(), cache, &d, func(log string) {
		if advice.MatchString(log) {
			t.Errorf("the advised cache is too small: %s", log)
		}
	})
	first, second := table.epochs(&d)
	t.Logf("with a cache of %d for %d bytes, the epochs read %.3f and %.3f of them", cache, table.bytes, first, second)
	if cache > table.bytes/3 || first < 1 || first > 1.2 || second > 1.2 {
		t.Error("want a cache of at most a third, and at most 1.2 of the bytes in each epoch")
	}
}

// When the only node with all data leaves, the other one lacks the shards that it takes over.
func TestANodeWithoutItsShardSavesWaitsAndResumes(t *testing.T) {
	longtest.Only(t)
	t.Parallel()
	table := newPackedTable(t, 40_000)
	f := newCluster(t, table.local())
	holding, leave := context.WithCancel(t.Context())
	a, b := shardedConfig(f, "a", 2, new(downloads)), table.joined(f, "b", 2, new(downloads))
	a.brake = func(ctx context.Context, step uint64) {
		if step >= 3 {
			leave()
			<-ctx.Done()
		}
	}
	saved, gossip := make(chan struct{}), ""
	b.MinNodes, b.Status = 1, func(s *report.Status) {
		waits := strings.HasPrefix(s.Progress.Waiting, "shard ") && strings.Contains(s.Progress.Waiting, "data: ")
		if waits && !s.SavedAt.IsZero() && gossip == "" {
			gossip = s.Gossip
			close(saved)
		}
	}
	left := f.start(holding, a)
	b.Gossip.Join = []string{f.awaitSeed()}
	f.start(t.Context(), b)
	<-left
	f.dog.Await("the checkpoint of b", saved)
	if !f.reported("no other node has all data") {
		t.Error("a leaves without a warning")
	}
	store := must(checkpoint.Open(checkpoint.OS(), b.Checkpoints))(t)
	if state := must(replica.LoadState(f.task, store, func(report.Event) {}))(t); state.Step != 3 {
		t.Errorf("b has saved step %d, want 3", state.Step)
	}
	f.start(t.Context(), f.config("a", gossip, 0))
	f.wg.Wait()
	f.checkFinished(fitted(t, f.task), "b")
}
