package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// deviceWorkloads returns a workload for each kind of program.
func deviceWorkloads(t *testing.T) []*Workload {
	t.Helper()
	calls := testjobs.Traced{Fed: true, Calls: true, Evaluates: true, Storage: program.BFloat16, Epochs: 12}
	return append(tracedWorkloads(t),
		tensorWorkload(t, testjobs.Traced{Fed: true, Epochs: 8}),
		tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 3, Epochs: 12}),
		tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 2, Coupled: true, Epochs: 10}),
		tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 4, Epochs: 14, More: "sync: {local_steps: 1, bits: 6}"}),
		tensorWorkload(t, calls),
	)
}

// TestSeedsWithDevices runs random schedules in which devices and CPUs train together. The flags -from, -seeds and
// -seed select them, as for TestSeeds.
func TestSeedsWithDevices(t *testing.T) {
	t.Parallel()
	loads, start := deviceWorkloads(t), time.Now()
	draw := func(seed int) Options {
		o := Draw(uint64(seed), loads)
		o.withDevices()
		return o
	}
	if *seed >= 0 {
		runOne(t, draw(*seed))
		return
	}
	results := make([]*Result, *seeds/4)
	onAllCores(len(results), func(i int) (more bool) {
		results[i] = Run(draw(*from + i))
		return results[i].Failure == nil || !*stop
	})
	logSummary(t, results, time.Since(start))
	var faults []string
	for _, r := range results {
		if r == nil {
			continue
		}
		if faults = append(faults, r.Faults...); r.Failure != nil {
			exitIfFound(r)
			t.Errorf("seed %d: %s", r.Seed, r.Failure)
		}
	}
	const seedsForAllSites = 500
	for _, site := range failureSites {
		if len(results) >= seedsForAllSites && !slices.Contains(faults, site.name) {
			t.Errorf("no schedule has the fault %s: does %s still wait for the device?", site.name, site.caller)
		}
	}
}

func TestTheEndOfAnEpochShowsTheSameTensorsOnADevice(t *testing.T) {
	t.Parallel()
	w := tracedWorkload(t, testjobs.Traced{Epochs: 2})
	shown := func(devices float64) (hashes []uint64) {
		o := quietOptions(1, w, 1)
		o.Devices = devices
		mustRun(t, o, func(c *Cluster) {
			c.epochEnded = func(e step.EpochState) {
				for _, x := range e.Tensors() {
					hashes = append(hashes, hashVectors(x.Data))
				}
			}
			c.startNodes()
		})
		return hashes
	}
	if got, want := shown(1), shown(0); len(want) == 0 || !slices.Equal(got, want) {
		t.Errorf("the hashes are %x on a device, and %x on a CPU", got, want)
	}
}

func TestNodesSayOnceThatTheLinkBoundsTheirDevices(t *testing.T) {
	t.Parallel()
	pooled := testjobs.Traced{Fed: true, Pooled: 2, Epochs: 10}
	quantized := pooled
	quantized.More = "sync: {local_steps: 1, bits: 4}"
	for _, c := range []struct {
		job     testjobs.Traced
		devices float64
		compute time.Duration
		remedy  string // empty if nothing is said
	}{
		{testjobs.Traced{Fed: true, Epochs: 10}, 1, time.Millisecond, "Write machines=2, which"},
		{pooled, 1, time.Millisecond, "write a slower link="},
		{quantized, 1, time.Millisecond, "update. Use larger batches"},
		{pooled, 0, time.Millisecond, ""},
		{pooled, 1, 15 * time.Second, ""},
	} {
		o := quietOptions(1, tensorWorkload(t, c.job), 2)
		o.Devices, o.Compute = c.devices, c.compute
		r := mustRun(t, o, func(c *Cluster) {
			c.slowLink("node-1", slowRate/4)
			c.begin(2)
			c.await(time.Hour, "step 40", func() bool { return c.process("node-1").state().Step >= 40 })
		})
		said := count(r.Trace, "the GPUs wait for the all-reduce")
		if said != min(1, len(c.remedy)) || count(r.Trace, c.remedy) < said {
			t.Errorf("%+v: the log names the all-reduce %d times, or lacks the remedy", c, said)
		}
	}
}

// A flipped bit can give a vector a value that its variable's type lacks. The copy to the device then shows the flip.
func TestAStateThatDiffersFromItsCopyOnADeviceIsNotSaved(t *testing.T) {
	t.Parallel()
	const fixed = "numerics: 14" // the schedule depends on the run's fingerprint
	w := tensorWorkload(t, testjobs.Traced{Fed: true, Pooled: 3, Epochs: 12, More: fixed})
	o := Draw(714301529, []*Workload{w})
	o.withDevices()
	r := rerunTraced(o)
	if r.Failure != nil || count(r.Trace, "the state was corrupted between") == 0 {
		t.Errorf("the flip has not ended its node, or a check has failed: %v", r.Failure)
	}
}
