package bench

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/train"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestQuantilesAreTimesThatWereMeasured(t *testing.T) {
	var times []time.Duration
	for i := range 101 {
		times = append(times, time.Duration((i*37)%101)*time.Microsecond)
	}
	if q := QuantilesOf(times); q != (Quantiles{Median: 50, P10: 10, P90: 90}) {
		t.Errorf("of 0 to 100: %+v", q)
	}
	if m := Mean(times); m != 50*time.Microsecond {
		t.Errorf("the mean of 0 to 100: %v", m)
	}
	if m := Mean(nil); m != 0 {
		t.Errorf("the mean of none: %v", m)
	}
	if q := QuantilesOf([]time.Duration{7000}); q != (Quantiles{7, 7, 7}) {
		t.Errorf("of one: %+v", q)
	}
	if q := QuantilesOf(nil); q != (Quantiles{}) {
		t.Errorf("of none: %+v", q)
	}
}

func TestBandwidthIsAsNCCLTestsDefineIt(t *testing.T) {
	// doc/PERFORMANCE.md of nccl-tests: algbw = S/t, busbw = algbw·2(n−1)/n.
	for _, c := range []struct {
		bytes    int64
		took     time.Duration
		world    int
		alg, bus float64
	}{
		{1e9, time.Second, 2, 1, 1},
		{1e9, time.Second, 4, 1, 1.5},
		{2e9, 4 * time.Second, 8, 0.5, 0.875},
		{4096, 0, 2, 0, 0},
	} {
		alg, bus := AlgorithmBandwidth(c.bytes, c.took), BusBandwidth(c.bytes, c.took, c.world)
		if math.Abs(alg-c.alg) > 1e-12 || math.Abs(bus-c.bus) > 1e-12 {
			t.Errorf("%d bytes in %v by %d: %v and %v GB/s, want %v and %v", c.bytes, c.took, c.world, alg, bus, c.alg, c.bus)
		}
	}
}

func TestSizesAreReadAsTheyAreWritten(t *testing.T) {
	for text, want := range map[string]int64{"4096": 4096, "4KiB": 4096, "64 MiB": 64 << 20, "1GiB": 1 << 30} {
		if got, err := ParseSize(text); err != nil || got != want {
			t.Errorf("%q: %d, %v", text, got, err)
		}
	}
	for _, n := range []int64{1, 1000, 4 << 10, 3 << 20, 1 << 30} {
		if got, err := ParseSize(Size(n)); err != nil || got != n {
			t.Errorf("%d is written %q, and read %d, %v", n, Size(n), got, err)
		}
	}
	for _, text := range []string{"", "4KB", "-4", "4.5MiB", "0", "MiB", "99999999999GiB", "4 4"} {
		if n, err := ParseSize(text); err == nil {
			t.Errorf("%q is read as %d", text, n)
		}
	}
}

func TestFewWorkersAreMeasuredInAllPairsAndManyAlongTheRing(t *testing.T) {
	for n, want := range map[int]int{2: 2, 3: 6, 4: 12, 5: 10, 8: 16} {
		seen := map[[2]int]bool{}
		for _, p := range pairs(n) {
			seen[p] = true
		}
		if len(seen) != want || len(pairs(n)) != want {
			t.Errorf("%d workers: %v", n, pairs(n))
		}
	}
}

func TestATurnHasAsManyOpsAsFitItsTime(t *testing.T) {
	trial := func(d time.Duration) []measured { return []measured{{Times: []time.Duration{d, d, d}}} }
	s := &Sweep{Time: time.Second, Rounds: 3}
	for took, want := range map[time.Duration]int{time.Millisecond: 334, time.Minute: 2, time.Nanosecond: 1667} {
		if got := opsFor(s, trial(took)); got != want {
			t.Errorf("ops of %v: %d, want %d", took, got, want)
		}
	}
}

// workers starts workers in this process, which end with the test, or when stopped.
func workers(t *testing.T, n int) (all []Worker, stop []context.CancelFunc) {
	t.Helper()
	for i := range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(context.Background())
		done := make(chan error, 1)
		go func() {
			done <- Work(ctx, WorkerConfig{Listener: l, Threads: 1, Program: "test", Log: slog.New(slog.DiscardHandler)})
		}()
		t.Cleanup(func() {
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
		})
		all, stop = append(all, Worker{Name: string(rune('a' + i)), Addr: l.Addr().String()}), append(stop, cancel)
	}
	return all, stop
}

// sweep performs a sweep in each of the worlds.
func sweep(ctx context.Context, all []Worker, s Sweep, worlds ...int) (*Report, error) {
	r := &Report{}
	return r, Conduct(ctx, all, nil, func(ctx context.Context, c *Conductor) (err error) {
		for _, world := range worlds {
			err = errors.Join(err, c.Run(ctx, s, world, r))
		}
		return err
	})
}

func TestASweepMeasuresEachKindAtEachSizeInEachWorld(t *testing.T) {
	for _, secure := range []bool{false, true} {
		all, _ := workers(t, 3)
		s := Sweep{Sizes: []int64{4, 300000}, Kinds: Kinds, Time: time.Millisecond, Rounds: 2, TLS: secure, Rate: 1e9, Progress: func(string) {}}
		r, err := sweep(t.Context(), all, s, 2, 3)
		if err != nil {
			t.Fatal(err)
		}
		if want := 2 * len(s.Sizes) * len(Kinds); len(r.Rows) != want {
			t.Fatalf("%d rows, want %d", len(r.Rows), want)
		}
		for _, row := range r.Rows {
			if row.Ops < leastOps || row.MedianUS <= 0 || row.MeanUS <= 0 || row.P10US > row.MedianUS || row.MedianUS > row.P90US || row.ShareOfTCP <= 0 || row.ShareOfBus <= 0 {
				t.Errorf("%+v", row)
			}
			chunk := (row.Bytes + int64(row.World) - 1) / int64(row.World)
			if raw := 2 * int64(row.World-1) * chunk; (row.Kind == TCP || row.Kind == Unix) && row.SentBytes != raw {
				t.Errorf("%+v: a raw ring sends %d bytes", row, raw)
			}
		}
		if table := r.Table(); len(table) != len(r.Rows)+1 || len(table[0]) != len(table[1]) {
			t.Error(table)
		}
	}
}

func TestAWorkerThatDiesEndsTheRunAndIsNamed(t *testing.T) {
	all, stop := workers(t, 3)
	s := Sweep{Sizes: []int64{1 << 20}, Kinds: []Kind{Train, TCP}, Time: time.Minute, Rounds: 1, Progress: func(string) {
		time.AfterFunc(100*time.Millisecond, stop[1])
	}}
	_, err := sweep(t.Context(), all, s, 3)
	if w := (*workerError)(nil); !errors.As(err, &w) || w.worker != "b" {
		t.Errorf("want an error of b, got: %v", err)
	}
}

func TestAConductorThatDisconnectsDoesNotBlockOthers(t *testing.T) {
	all, _ := workers(t, 2)
	ctx, cancel := context.WithCancel(t.Context())
	s := Sweep{Sizes: []int64{1 << 20}, Kinds: []Kind{Bare}, Time: time.Minute, Rounds: 1, Progress: func(string) {
		time.AfterFunc(100*time.Millisecond, cancel)
	}}
	if _, err := sweep(ctx, all, s, 2); wire.KindOf(err) != wire.Canceled {
		t.Errorf("an interrupted run says %v", err)
	}
	s.Time, s.Progress = time.Millisecond, func(string) {}
	if _, err := sweep(t.Context(), all, s, 2); err != nil {
		t.Error(err)
	}
}

func TestLinksAreMeasuredInBothDirections(t *testing.T) {
	all, _ := workers(t, 2)
	var r *LinkReport
	err := Conduct(t.Context(), all, nil, func(ctx context.Context, c *Conductor) (err error) {
		r, err = c.Links(ctx, 20*time.Millisecond, func(string) {})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Links) != 2 || r.Links[0].From != r.Links[1].To {
		t.Fatalf("%+v", r.Links)
	}
	for _, l := range r.Links {
		if l.TCP.Median <= 0 || l.GRPC.Median <= 0 || l.TCPBandwidth <= 0 || l.GRPCBandwidth <= 0 {
			t.Errorf("%+v", l)
		}
	}
	if table := r.Table(); len(table) != 3 || len(table[0]) != len(table[1]) {
		t.Error(table)
	}
}

func TestAWorkerRejectsInvalidRequests(t *testing.T) {
	all, _ := workers(t, 2)
	c := &Conductor{Workers: all, client: rpc.NewClient(rpc.ClientConfig{})}
	defer c.client.Close()
	for what, r := range map[string]request{
		"nothing":           {},
		"a measurement":     {Measure: &measureRequest{Kind: Bare, Elements: 1, Ops: 1}},
		"a rank too many":   {Open: &openRequest{World: 2, Rank: 2, Fence: make([]byte, 16)}},
		"no fence":          {Open: &openRequest{World: 2}},
		"a link for a week": {Link: &linkRequest{Addr: all[0].Addr, During: 7 * 24 * time.Hour}},
	} {
		if _, err := ask[struct{}](t.Context(), c, 0, r); wire.KindOf(err) != wire.Rejected {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestTurnsSettleOnTheMedian(t *testing.T) {
	r := &StepReport{}
	for _, x := range []float64{3, 1, 2} {
		r.Turns = append(r.Turns, StepRow{Nodes: 1, Samples: x}, StepRow{Nodes: 2, Samples: 10 * x})
	}
	r.Settle()
	if len(r.Rows) != 2 || r.Rows[0].Samples != 2 || r.Rows[1].Samples != 20 || r.Rows[1].Nodes != 2 {
		t.Errorf("%+v", r.Rows)
	}
	if table := r.Table(); len(table[0]) != len(table[2]) || table[2][3] != "10.00" {
		t.Errorf("want a speedup of 10 in the last row: %v", table)
	}
}

func TestPartsOfStepsDoNotChangeTheSpeed(t *testing.T) {
	at := func(seconds float64, steps uint64) *snapshot {
		s := &train.Status{Phases: train.PhaseMillis{Compute: 1500, Reduce: 300, Update: 200}, CPUSeconds: seconds / 2}
		s.Progress.Step, s.Progress.Samples = steps, 32*steps
		return &snapshot{at: time.Unix(0, int64(seconds*1e9)), all: []*train.Status{s}}
	}
	for _, end := range []float64{8, 9.9} { // both within the fifth step
		row, err := stepRow(StepConfig{}, at(0, 0), at(end, 4))
		if err != nil {
			t.Fatal(err)
		}
		if row.Step != 2000 || row.Samples != 16 || math.Abs(row.CPU-1000) > 1e-9 {
			t.Errorf("after %v s: a step of %v ms, %v samples/s and %v ms of CPU time, want 2000, 16 and 1000", end, row.Step, row.Samples, row.CPU)
		}
	}
}

func TestAMeasurementWaitsForAStepOfEveryNode(t *testing.T) {
	at := func(a, b uint64) *snapshot {
		return &snapshot{all: []*train.Status{{Progress: train.Progress{Step: a}}, {Progress: train.Progress{Step: b}}}}
	}
	first := at(3, 4)
	if first.advancedSince(first) || at(4, 4).advancedSince(first) {
		t.Error("the measurement ends before the second node has completed a step")
	}
	if !at(4, 5).advancedSince(first) {
		t.Error("the measurement continues after a step of both nodes")
	}
}

func TestWhoIsLostIsTheCause(t *testing.T) {
	failed := func(worker string, kind wire.Kind, message string) error {
		return &workerError{worker, &wire.Error{Op: "deliver", Kind: kind, Message: message}}
	}
	lostB := noteError(allreduce.ClosingNote{By: rankName(0), Blame: rankName(1), Reason: "stream reset"}).Error()
	for _, c := range []struct {
		errs []error
		want string
	}{
		{[]error{failed("a", wire.Rejected, lostB), failed("b", wire.Unreachable, "connection refused"), nil}, "b"},
		{[]error{failed("a", wire.Rejected, lostB), failed("b", wire.Rejected, "context canceled"), failed("c", wire.Canceled, "")}, "b"},
		{[]error{failed("a", wire.Canceled, ""), nil, failed("c", wire.Rejected, "no memory")}, "c"},
	} {
		if err := (*workerError)(nil); !errors.As(cause(c.errs), &err) || err.worker != c.want {
			t.Errorf("of %v it is %v, want that of %s", c.errs, cause(c.errs), c.want)
		}
	}
	if err := cause(make([]error, 3)); err != nil {
		t.Error(err)
	}
}
