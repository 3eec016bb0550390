package step

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
	"github.com/dlnode/dlnode/shard"
)

var record = flag.Bool("record", false, "record the final states of jobs that have no line for this numerics version")

// bitsFile has lines for each test job: name, numerics version, SHA-256 of the final state.
const bitsFile = "../../../train/testdata/bits.txt"

// testTask returns the task of a test job.
func testTask(t testing.TB, f testjobs.File) *Task {
	t.Helper()
	j := must(job.Parse(f.Name, f.Text))(t)
	j.Resume(numerics.V2) // unless the job names a later version
	return must(openTask(t, j))(t)
}

// wholeJob returns the job of testjobs.Whole with a name.
func wholeJob(name string) testjobs.File {
	all := testjobs.Whole()
	return all[slices.IndexFunc(all, func(f testjobs.File) bool { return f.Name == name })]
}

func testJobs() []testjobs.File { return slices.Concat(testjobs.Layers(), testjobs.Whole()) }

// Each test job has to end in the recorded state, with every instruction set and any number of
// threads. Through the file, processors that share no instruction set are compared too. The default run
// tries the slower sets with every fourth job. Package sim tests the same with several nodes.
func TestEveryTestJobEndsInTheRecordedBits(t *testing.T) {
	recorded := readBits(t)
	var added strings.Builder
	for i, f := range testJobs() {
		t.Run(f.Name, func(t *testing.T) {
			task := testTask(t, f)
			got := everywhere(t, task, i%4 == 0 || longtest.Enabled() || testing.Short() || *record)
			if want, ok := recorded[f.Name][task.Job.Numerics]; !ok && *record {
				fmt.Fprintf(&added, "%s %d %s\n", f.Name, task.Job.Numerics, got)
			} else if got != want {
				t.Errorf("the final state is %s, recorded under numerics version %d is %q: to change the bits, raise the version; for a new job, run with -record", got, task.Job.Numerics, want)
			}
		})
	}
	appendBits(t, added.String())
}

// appendBits adds some lines to bitsFile.
func appendBits(t *testing.T, lines string) {
	t.Helper()
	if lines == "" {
		return
	}
	text, err := os.ReadFile(bitsFile)
	if err = errors.Join(err, os.WriteFile(bitsFile, append(text, lines...), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// A job that names no version ends in the recorded state under each later version that has a line for it. A version without a
// line has changed nothing for the job: the model is that of the version before.
func TestLaterNumericsVersionsKeepTheirBits(t *testing.T) {
	t.Parallel()
	recorded := readBits(t)
	for _, f := range testJobs() {
		first := testTask(t, f)
		var before [32]byte
		for version := first.Job.Numerics; version <= numerics.Newest; version++ {
			if version == first.Job.Numerics && recorded[f.Name][version+1] != "" {
				continue // the previous test has compared it
			}
			task := must(first.WithNumerics(version))(t)
			if task.Job.Numerics != version {
				break // the job names its version
			}
			fit := must(Fit(t.Context(), task, 1, nil))(t)
			want, ok := recorded[f.Name][version]
			if got := fmt.Sprintf("%x", fit.State); ok && got != want {
				t.Errorf("%s: the final state under numerics version %d is %s, recorded is %s", f.Name, version, got, want)
			} else if !ok && fit.Model != before {
				t.Errorf("%s: numerics version %d gives another model; if it is to, add to %s:\n%[1]s %[2]d %[4]s", f.Name, version, bitsFile, got)
			}
			before = fit.Model
		}
	}
}

// everywhere trains with the best kernels on 1 and 4 threads and processors, and optionally with the slower kernels, which only long
// tests run on 4. It returns the digest of the final state, and fails the test if the states differ.
func everywhere(t *testing.T, task *Task, slower bool) (first string) {
	t.Helper()
	defer func(was string) { _ = kernel.Use(was) }(kernel.Name())
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for i, variant := range kernel.Variants() {
		if err := kernel.Use(variant); err != nil {
			t.Fatal(err)
		}
		for _, threads := range []int{1, 4} {
			if i > 0 && !slower || threads > 1 && (testing.Short() || i > 0 && !longtest.Enabled()) {
				continue
			}
			runtime.GOMAXPROCS(threads)
			got := fmt.Sprintf("%x", must(Fit(t.Context(), task, threads, nil))(t).State)
			if first = cmp.Or(first, got); got != first {
				t.Errorf("%s with %d threads ends in %s, %s with one in %s", variant, threads, got, kernel.Variants()[0], first)
			}
		}
	}
	return first
}

// readBits returns the recorded digests by job and numerics version.
func readBits(t *testing.T) map[string]map[int]string {
	t.Helper()
	text := must(os.ReadFile(bitsFile))(t)
	all := map[string]map[int]string{}
	for in := bufio.NewScanner(bytes.NewReader(text)); in.Scan(); {
		var name, digest string
		var version int
		if _, err := fmt.Sscan(in.Text(), &name, &version, &digest); err != nil {
			t.Fatalf("%s: %q: %v", bitsFile, in.Text(), err)
		}
		if all[name] == nil {
			all[name] = map[int]string{}
		}
		all[name][version] = digest
	}
	return all
}

func TestRecordedBitsBelongToExistingJobs(t *testing.T) {
	recorded := readBits(t)
	for _, f := range testJobs() {
		delete(recorded, f.Name)
	}
	for _, p := range testjobs.Programs() {
		delete(recorded, p.Name)
	}
	for name := range recorded {
		t.Errorf("%s is recorded, but is no test job", name)
	}
}

// Without a test job, a change of the bits of a layer or an option would go unnoticed.
func TestTestJobsUseAllLayersAndOptions(t *testing.T) {
	seen := map[string]bool{}
	var text bytes.Buffer
	for _, f := range testJobs() {
		task := testTask(t, f)
		text.Write(task.canonical)
		see(seen, task.Job)
	}
	for _, initializer := range nn.Initializers() {
		seen[initializer] = strings.Contains(text.String(), `initializer":"`+initializer+`"`)
	}
	for _, name := range slices.Concat(nn.LayerKinds(), nn.Activations(), nn.Losses(), nn.Metrics(), nn.Initializers(), optim.Kinds(), optim.Schedules()) {
		if !seen[name] && !nn.LossOf(name).Labels.ComparesTexts() { // these need a published model: pairs.txtar of cmd/dlnode has their hashes
			t.Errorf("no test job uses %s", name)
		}
	}
}

// see marks the layers and options of a job.
func see(seen map[string]bool, j *job.Job) {
	seen[j.Loss], seen[j.Optimizer.Kind()] = true, true
	for _, m := range j.Metrics {
		seen[m] = true
	}
	text := string(j.Canonical())
	for _, schedule := range optim.Schedules() {
		seen[schedule] = seen[schedule] || strings.Contains(text, `"schedule":"`+schedule+`"`)
	}
	seen["constant"] = seen["constant"] || !strings.Contains(text, `"schedule"`) // a plain number
	for _, l := range j.Model {
		seeLayer(seen, l.(nn.LayerSpec))
	}
}

func seeLayer(seen map[string]bool, l nn.LayerSpec) {
	seen[l.Kind()] = true
	switch l := l.(type) {
	case *nn.Dense:
		seen[l.Activation] = true
	case *nn.Activation:
		seen[l.Function] = true
	}
	if c, ok := l.(nn.Container); ok {
		for _, p := range c.Parts() {
			for _, inner := range p.Layers {
				seeLayer(seen, inner)
			}
		}
	}
}

func TestComputingAMicrobatchDoesNotAllocate(t *testing.T) {
	longtest.OnlyOrRaced(t)
	for _, f := range testJobs() {
		task := testTask(t, f)
		e, s := NewEngine(task, 1), task.Start()
		var attempts []*Attempt
		if task.Job.Sync == nil { // the loops of a virtual worker allocate their closures
			attempts = append(attempts, NextAttempt(task, s))
		}
		if task.Validation != nil {
			attempts = append(attempts, &Attempt{Kind: Evaluate, ScalarExps: s.EvalExps})
		}
		for _, a := range attempts {
			compute := func() Contribution {
				c := must(e.Compute(context.Background(), a, shard.Range{Hi: Microbatches(task, a)}, s.params, nil))(t)
				return c
			}
			c := compute() // to find exponents that fit: overflows are reported
			exact.Raise(a.ScalarExps, c.Scalars.Seen())
			if a.Kind == Update {
				exact.Raise(a.GradExps, c.Grad.Seen())
			}
			measured := func() { compute() }
			if HasExchanges(task, a) { // a step allocates its coroutines and its record, but a pass nothing
				w := e.workers[0]
				measured = func() {
					w.checking = true // the sums are complete
					err := w.pass(microbatch{kind: Update, step: a.Step, index: 0}, microbatch{}, s.params, false, nil)
					w.checking = false
					if err != nil {
						t.Fatal(err)
					}
				}
			}
			allocs := testing.AllocsPerRun(3, measured)
			if allocs != 0 {
				t.Errorf("%s, %s: %v allocations, want 0", f.Name, a.Kind, allocs)
			}
		}
	}
}
