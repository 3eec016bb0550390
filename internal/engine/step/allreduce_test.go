package step

import (
	"context"
	"encoding/hex"
	"flag"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/shard"
)

var allVariants = flag.Bool("variants", false, "test every variant in TestEveryAllReduceGivesTheSameState; takes minutes")

// variant is one way to run the all-reduce of a step.
type variant struct {
	world     int
	algorithm allreduce.Algorithm
	zones     bool // ranks are in two zones
	segment   int  // bytes
	packing   rpc.Packing
	open      bool          // buckets are sent while the attempt is still computed
	transport rpc.Transport // the fastest that may be used
}

func (w variant) String() string {
	return fmt.Sprintf("%d ranks, %v, zones %v, segments of %d bytes, packing %d, open %v, %v", w.world, w.algorithm, w.zones, w.segment, w.packing, w.open, w.transport)
}

// variants returns all combinations; those with zones only for 4 ranks and more.
func variants() (all []variant) {
	for world := 1; world <= 8; world++ {
		for bits := range 48 {
			w := variant{world: world, segment: 2048, zones: bits&1 != 0, open: bits&2 != 0, transport: rpc.Transport(bits / 16), packing: rpc.PackNever}
			if bits&4 != 0 {
				w.segment = allreduce.DefaultSegmentBytes
			}
			if bits&8 != 0 {
				w.packing = rpc.PackAlways
			}
			if w.zones && world < 4 {
				continue
			}
			for _, w.algorithm = range allreduce.Algorithms(world, w.zoneOf()) {
				all = append(all, w)
			}
		}
	}
	return all
}

func (w variant) zoneOf() []int {
	if !w.zones {
		return nil
	}
	zones := make([]int, w.world)
	for rank := range zones {
		zones[rank] = 2 * rank / w.world
	}
	return zones
}

const variantsJob = `data: {synthetic: {samples: 90, test_samples: 10, features: 40, classes: 3}}
model: [{dense: {units: 90, activation: relu}}, {dropout: {rate: 0.1}}, {dense: {units: 90, activation: relu}}, {dense: {units: 3, activation: softmax}}]
loss: sparse_categorical_crossentropy
metrics: [accuracy]
optimizer: {adam: {learning_rate: 0.01}}
batch: {global: 32, microbatch: 3}
epochs: 1
validation: {split: 0.2}
`

// TestEveryAllReduceGivesTheSameState trains over real connections with 1 to 8 ranks, every
// algorithm, transport, packing, segment size and choice of zones. All have to end in the state
// that Fit ends in. Without -variants it tests a sample.
func TestEveryAllReduceGivesTheSameState(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	for i, sync := range []string{"", "sync: {virtual_workers: 11}\nnumerics: 4", "sync: {virtual_workers: 11, local_steps: 2}\nnumerics: 4"} {
		sameStateEveryWay(t, testTask(t, testjobs.File{Name: "variants", Text: []byte(variantsJob + sync)}), i)
	}
}

// sameStateEveryWay tries the variants. Each of the three numbers has another sample of them.
func sameStateEveryWay(t *testing.T, task *Task, number int) {
	alone := must(Fit(t.Context(), task, 2, nil))(t)
	all := variants()
	t.Logf("%d variants; state %s", len(all), hex.EncodeToString(alone.State[:8]))
	for i, w := range all {
		if !*allVariants && (i+8*number)%longtest.Or(397, 37) != 0 {
			continue
		}
		for rank, got := range w.train(t, task, byte(i), byte(i>>8), byte(number)) {
			if got != alone.State {
				t.Fatalf("sync %+v, %v: rank %d ends in %x, Fit in %x", task.Job.Sync, w, rank, got[:8], alone.State[:8])
			}
		}
	}
}

// train runs the job to its end and returns the state of each rank.
func (w variant) train(t *testing.T, task *Task, fence ...byte) [][32]byte {
	cfg := rpc.GroupConfig{Packing: w.packing, SetupTimeout: 20 * time.Second}
	cfg.Group.Config = WithSizes(task, allreduce.Config{World: w.world, Zones: w.zoneOf(), SegmentBytes: w.segment})
	copy(cfg.Group.Config.Fence[:], append(fence, 1))
	v := &view.View{}
	var servers []*rpc.Server
	for rank := range w.world {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		servers = append(servers, rpc.Serve(rpc.ServerConfig{Listener: l, Local: w.transport}))
		name := fmt.Sprint("rank-", rank)
		cfg.Group.Names, cfg.Addrs = append(cfg.Group.Names, name), append(cfg.Addrs, l.Addr().String())
		v.Members = append(v.Members, view.Member{ID: name, Incarnation: uint64(rank + 1)})
	}
	states, errs := make([][32]byte, w.world), make(chan error, w.world)
	var all sync.WaitGroup // until all ranks have finished: a closed group sends nothing more
	all.Add(w.world)
	for rank, s := range servers {
		go func() {
			cfg := cfg
			cfg.Group.Config.Rank = rank
			var err error
			states[rank], err = w.rank(t.Context(), task, v, s, cfg, &all)
			errs <- err
		}()
	}
	for range servers {
		if err := <-errs; err != nil {
			t.Errorf("%v: %v", w, err)
		}
	}
	for _, s := range servers {
		s.Close()
	}
	return states
}

// rank trains as one rank of a fixed view.
func (w variant) rank(ctx context.Context, task *Task, v *view.View, server *rpc.Server, cfg rpc.GroupConfig, all *sync.WaitGroup) (state [32]byte, err error) {
	type outcome struct {
		headers [][]byte
		total   uint64
	}
	done, down := make(chan outcome, 1), make(chan allreduce.ClosingNote, 1)
	cfg.Done = func(_ uint64, headers [][]byte, total uint64, _ []float32) { done <- outcome{headers, total} }
	cfg.Down = func(n allreduce.ClosingNote) { down <- n }
	g := rpc.StartGroup(server, cfg)
	defer func() {
		all.Done()
		if err == nil {
			all.Wait()
		}
		g.Close(allreduce.Orderly, "", "the end")
		g.Wait()
	}()

	s, e := task.Start(), NewEngine(task, 1)
	a := NextAttempt(task, s)
	for seq := uint64(1); s.Next != Done; seq++ {
		op := allreduce.Op{Seq: seq, Algorithm: w.algorithm, Open: w.open}
		if a.Kind == Update {
			e.grad.Reset(a.GradExps)
			PrepareAllReduce(task, &op, a, e.Sums())
		}
		var ranges []shard.Range
		c := Contribution{}
		if w.open {
			g.Start(op)
		}
		if n := Microbatches(task, a); n > 0 {
			ranges = shard.NewPace(w.world).Assign(n, a.NonfiniteRetries)
			r := ranges[cfg.Group.Config.Rank]
			ready := g.Ready
			if !w.open || a.Kind != Update || r.Len() == 0 {
				ready = nil
			}
			if c, err = e.Compute(ctx, a, r, s.params, ready); err != nil {
				return state, err
			}
			if w.open && a.Kind == Update && r.Len() == 0 {
				g.Ready(0, len(c.Grad.Acc()))
			}
		}
		head := EncodeHeader(task, a, c, Checksums{Watch: WatchSum(s, Sequential)}, 0, 1, 0)
		if w.open {
			g.Head(head)
		} else {
			op.Header = head
			if a.Kind == Update {
				op.Vec = c.Grad.Acc()
			}
			g.Start(op)
		}
		var o outcome
		select {
		case o = <-done:
		case n := <-down:
			return state, fmt.Errorf("the group ended: %+v", n)
		}
		reduced := CompleteReduce(task, a, c, o.headers, o.total, Sequential)
		vd := Judge(task, a, v, ranges, reduced.Headers, reduced.Total)
		switch {
		case vd.OutOfSync != nil || vd.Fatal != nil:
			return state, fmt.Errorf("attempt %+v: %v, %v", a, vd.OutOfSync, vd.Fatal)
		case vd.Retry != nil:
			a = vd.Retry
			continue
		}
		Commit(task, s, a, vd, reduced.Mean, Sequential)
		a = NextAttempt(task, s)
	}
	return Digest(task, s), nil
}
