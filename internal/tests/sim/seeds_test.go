package sim

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

var (
	seeds         = flag.Int("seeds", longtest.Or(8, 200), "number of schedules that TestSeeds runs")
	from          = flag.Int("from", 0, "first seed of TestSeeds")
	seed          = flag.Int("seed", -1, "run only this seed and print its events")
	stop          = flag.Bool("stop", false, "stop at the first seed that fails and print it in one line")
	historiesFile = flag.String("histories", "", "write the hashes of the histories to this file")
	same          = flag.String("same", "", "compare the hashes of the histories with this file")
)

// A simulated cluster has a small heap and allocates much: collecting garbage less often saves a quarter of the time.
func TestMain(m *testing.M) {
	debug.SetGCPercent(800)
	os.Exit(m.Run())
}

// newWorkloadsOnce builds the workloads for all tests.
var newWorkloadsOnce = sync.OnceValues(func() ([]*Workload, error) {
	ws, err := NewWorkloads()
	if err != nil {
		return nil, err
	}
	return ws, readGolden(ws)
})

const goldenFile = "testdata/golden.txt"

// readGolden reads the recorded final states. Since they don't come from the program under test, a change that affects all
// nodes alike is detected.
func readGolden(ws []*Workload) error {
	f, err := os.Open(goldenFile)
	if err != nil {
		return err
	}
	defer f.Close()
	for in := bufio.NewScanner(f); in.Scan(); {
		var name, digest string
		var version int
		if _, err := fmt.Sscan(in.Text(), &name, &version, &digest); err != nil {
			return fmt.Errorf("%s: %q: %w", goldenFile, in.Text(), err)
		}
		for _, w := range ws {
			if w.Name == name {
				if _, err := hex.Decode(w.Want[:], []byte(digest)); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func workloads(t testing.TB) []*Workload {
	t.Helper()
	ws, err := newWorkloadsOnce()
	if err != nil {
		t.Fatal(err)
	}
	return ws
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// replay returns the command that reproduces a seed.
func replay(seed uint64) string {
	return fmt.Sprintf("go test ./internal/tests/sim -count=1 -v -run '^TestSeeds$' -seed %d", seed)
}

// rerunTraced reruns a schedule with tracing enabled.
func rerunTraced(o Options) *Result {
	o.Trace = true
	return Run(o)
}

func tail(lines []string, n int) string { return strings.Join(lines[max(0, len(lines)-n):], "\n") }

// TestSeeds runs random schedules.
func TestSeeds(t *testing.T) {
	ws := workloads(t)
	if *seed >= 0 {
		runOne(t, Draw(uint64(*seed), ws))
		return
	}
	start := time.Now()
	results := runAll(ws, *from, *seeds, *stop)
	var failed []*Result
	for _, r := range results {
		if r != nil && r.Failure != nil {
			failed = append(failed, r)
		}
	}
	logSummary(t, results, time.Since(start))
	histories(t, results)
	for i, r := range failed {
		exitIfFound(r)
		if i == 0 {
			a := rerunTraced(Draw(r.Seed, ws))
			t.Errorf("seed %d, %s\nfaults: %s\n%s\nreproduce it with:\n  %s", r.Seed, r.Failure, strings.Join(r.Faults, " "), tail(a.Trace, 60), replay(r.Seed))
			continue
		}
		t.Errorf("seed %d, %s\n  %s", r.Seed, r.Failure, replay(r.Seed))
	}
}

// exitIfFound implements -stop for a schedule that has failed. A script whose situation did not arise has found nothing.
func exitIfFound(r *Result) {
	if *stop && r.Failure.Check != "script" {
		fmt.Printf("FOUND seed=%d checker=%s %s\n", r.Seed, r.Failure.Check, firstLine(r.Failure.Text))
		os.Exit(1)
	}
}

// histories records or compares the hashes of the histories. A change that only moves or renames code changes none of them.
func histories(t *testing.T, results []*Result) {
	var b strings.Builder
	for _, r := range results {
		if r != nil {
			fmt.Fprintf(&b, "%d %016x\n", r.Seed, r.History)
		}
	}
	if *historiesFile != "" {
		writeFile(t, *historiesFile, b.String())
	}
	if *same == "" {
		return
	}
	was, is := strings.Fields(readFile(t, *same)), strings.Fields(b.String())
	if len(was) != len(is) {
		t.Fatalf("%d schedules, but %s has %d", len(is)/2, *same, len(was)/2)
	}
	differ := 0
	for i := 1; i < len(is); i += 2 {
		if was[i] != is[i] {
			if differ++; differ <= 5 {
				t.Errorf("seed %s has a different history: %s, was %s", is[i-1], is[i], was[i])
			}
		}
	}
	t.Logf("%d of %d histories are the same", len(is)/2-differ, len(is)/2)
}

// The meaning of a seed changes with the simulator, so each of these bugs also has a directed schedule or a test elsewhere.
func TestSeedsThatOnceFailed(t *testing.T) {
	t.Parallel()
	longtest.Only(t)
	b := readFile(t, "testdata/regressions.txt")
	for line := range strings.Lines(b) {
		var n uint64
		if _, err := fmt.Sscan(line, &n); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if r := Run(Draw(n, workloads(t))); r.Failure != nil {
			t.Errorf("seed %d, %s\n  %s", n, r.Failure, replay(n))
		}
	}
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

// runOne runs one schedule and prints its events, and their hash for comparison.
func runOne(t *testing.T, o Options) {
	r := rerunTraced(o)
	fmt.Println(strings.Join(r.Trace, "\n"))
	fmt.Printf("faults: %s\n", strings.Join(r.Faults, " "))
	fmt.Printf("trace: %d lines, SHA-256 %x\n", len(r.Trace), sha256.Sum256([]byte(strings.Join(r.Trace, "\n"))))
	if r.Failure != nil {
		t.Error(r.Failure)
	}
}

// runAll runs schedules. With stop it ends after the first that fails, in the order of seeds.
func runAll(ws []*Workload, from, n int, stop bool) []*Result {
	results := make([]*Result, n)
	onAllCores(n, func(i int) (more bool) {
		results[i] = Run(Draw(uint64(from+i), ws))
		return results[i].Failure == nil || !stop
	})
	return results
}

// onAllCores calls do for 0 to n-1, in order but concurrently. After do has returned false, no further call starts.
func onAllCores(n int, do func(i int) (more bool)) {
	var wg sync.WaitGroup
	var next atomic.Int64
	var stopped atomic.Bool
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for !stopped.Load() {
				i := int(next.Add(1)) - 1
				if i >= n {
					return
				}
				if !do(i) {
					stopped.Store(true)
				}
			}
		})
	}
	wg.Wait()
}

// logSummary logs speed, the longest recoveries, and the number of faults of each kind.
func logSummary(t *testing.T, results []*Result, took time.Duration) {
	var formed, ended []time.Duration
	faults := map[string]int{}
	n, events, virtual := 0, 0, time.Duration(0)
	for _, r := range results {
		if r == nil {
			continue
		}
		n++
		events += r.Events
		virtual += r.Virtual
		if r.Formed > 0 {
			formed = append(formed, r.Formed)
		}
		ended = append(ended, r.Ended)
		for _, f := range r.Faults {
			faults[f]++
		}
	}
	t.Logf("%d schedules in %.1f s: %.1f a second, %d events and %s of virtual time each", n, took.Seconds(), float64(n)/took.Seconds(), events/max(1, n), (virtual / time.Duration(max(1, n))).Round(10*time.Millisecond))
	t.Logf("from the last fault to a view of all nodes: %s; to the exit of the last node: %s", quantiles(formed), quantiles(ended))
	var kinds []string
	for k, n := range faults {
		kinds = append(kinds, fmt.Sprintf("%s %d", k, n))
	}
	slices.Sort(kinds)
	t.Logf("faults: %s", strings.Join(kinds, ", "))
}

func quantiles(ds []time.Duration) string {
	if len(ds) == 0 {
		return "none"
	}
	slices.Sort(ds)
	q := func(p float64) time.Duration { return ds[int(p*float64(len(ds)-1))].Round(time.Millisecond) }
	return fmt.Sprintf("p50 %s, p99 %s, max %s of %d", q(.5), q(.99), q(1), len(ds))
}

// TestPreferences runs the random schedules of TestSeeds with nodes that ask for different all-reduce algorithms.
func TestPreferences(t *testing.T) {
	t.Parallel()
	ws := workloads(t)
	for seed := *from; seed < *from+*seeds/4; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o := Draw(uint64(seed), ws)
			o.Preferences = true
			if r := Run(o); r.Failure != nil {
				t.Errorf("%s\n%s", r.Failure, tail(rerunTraced(o).Trace, 60))
			}
		})
	}
}
