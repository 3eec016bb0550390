package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train/report"
)

// The tests with GPU in their names use emulated cards. From "go test -c", they also run on a real card, without Go:
//
//	e2e.test -test.v -test.run GPU -card -dlnode bin/dlnode -gpu-jobs testdata/gpu
var (
	realCard = flag.Bool("card", false, "train on cuda:0 of this machine, and skip the faults of emulated cards")
	gpuJobs  = flag.String("gpu-jobs", "testdata/gpu", "`directory` of the jobs for GPUs")
)

// buildChild builds dlnode-card beside the program, where a plain build looks for it.
var buildChild = sync.OnceValues(func() ([]byte, error) {
	if *givenProgram != "" {
		return nil, nil
	}
	return exec.Command("go", "build", "-o", filepath.Dir(program), "../../../cmd/dlnode-card").CombinedOutput()
})

func needGPU(t *testing.T) {
	t.Helper()
	inParallel(t)
	needChild(t)
}

func needChild(t *testing.T) {
	t.Helper()
	if out, err := buildChild(); err != nil {
		t.Fatalf("building dlnode-card: %v\n%s", err, out)
	}
}

// needEmulator is needGPU for a test that needs several cards, or faults.
func needEmulator(t *testing.T) {
	t.Helper()
	if *realCard {
		t.Skip("needs emulated cards")
	}
	needGPU(t)
}

const emulated = "DLNODE_EMULATED_GPUS="

// onCards returns a node with a --device, on a machine with some emulated cards or with the real ones.
func onCards(device, cards string, flags ...string) rig.Node {
	n := rig.Node{Flags: append([]string{"--device", device}, flags...)}
	if !*realCard {
		n.Env = []string{emulated + cards}
	}
	return n
}

// onCard returns a node on a sound card.
func onCard(flags ...string) rig.Node { return onCards("cuda:0", "ok", flags...) }

// tracedJob returns a stored job, such as cnn/job, with some epochs of four batches.
func tracedJob(t *testing.T, name string, epochs int) job {
	t.Helper()
	file, err := filepath.Abs(filepath.Join(*gpuJobs, name+".yaml"))
	check(t, err)
	paths := regexp.MustCompile(`("(?:path|validation|from)": ")`)
	text := paths.ReplaceAllString(readFile(t, file), "${1}"+filepath.Dir(file)+"/")
	text = regexp.MustCompile(`(?m)^(steps_per_epoch|epochs): \d+\n`).ReplaceAllString(text, "")
	text += fmt.Sprintf("epochs: %d\nsteps_per_epoch: 4\n", epochs)
	return job{name: filepath.Dir(name), yaml: text}
}

// lastingEpochs returns the length of a run that a test interrupts. A release has no brake, and a real card is fast.
func lastingEpochs() int {
	if *givenProgram != "" || *realCard {
		return 800
	}
	return 2
}

// halt keeps the run from passing a step until its release.
func (f *fleet) halt(step uint64) { check(f.t, f.brakeFile().Halt(f.dir, step, step)) }

// The stored jobs. The pooled ones are those of machines=4, in 4 bits.
var (
	exactJobs  = []string{"cnn/job", "transformer/job"}
	tracedJobs = append([]string{"cnn/pooled", "transformer/pooled"}, exactJobs...)
)

// forEachTracedJob runs a subtest with a new run of each of some stored jobs.
func forEachTracedJob(t *testing.T, names []string, epochs int, test func(*testing.T, *fleet)) {
	needGPU(t)
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newRun(t, tracedJob(t, name, epochs)))
		})
	}
}

// said returns the texts of the process's events about devices that match a pattern.
func (p *process) said(pattern string) []string { return saidIn(p.Output(), pattern) }

func saidIn(o rig.Output, pattern string) (texts []string) {
	for _, e := range o.Events {
		if e.EventKind() == report.EventDevice && regexp.MustCompile(pattern).MatchString(e.Text) {
			texts = append(texts, e.Text)
		}
	}
	return texts
}

// saidOnce checks that exactly one such event matches each pattern.
func (p *process) saidOnce(patterns ...string) {
	p.f.t.Helper()
	for _, pattern := range patterns {
		if len(p.said(pattern)) != 1 {
			p.f.t.Errorf("%s has not said %q once: %q", p.ID, pattern, p.said(""))
		}
	}
}

// fails waits for an exit code, and checks that the log matches a pattern.
func (p *process) fails(code int, pattern string) {
	p.f.t.Helper()
	if got := p.exit(); got != code || !regexp.MustCompile(pattern).MatchString(p.log()) {
		p.f.t.Errorf("%s has ended with %d, want %d and %q:\n%s", p.ID, got, code, pattern, p.log())
	}
}

// haveComputed checks that each node has had a share of a step, according to the journals in a directory.
func haveComputed(t *testing.T, dir string, nodes ...string) {
	t.Helper()
	timeline, err := journal.ReadTimeline(dir)
	check(t, err)
	for _, node := range nodes {
		hasShare := func(r *journal.Record) bool { return r.T == "step" && r.Node == node && r.Hi > r.Lo }
		if !slices.ContainsFunc(timeline.Records, hasShare) {
			t.Errorf("%s has computed nothing", node)
		}
	}
}

// killDrivers kills the children of a process, which have the drivers of its cards.
func killDrivers(t *testing.T, pid int) {
	t.Helper()
	killed := 0
	stats, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, path := range stats {
		stat, _ := os.ReadFile(path) // the process may have ended
		_, rest, _ := strings.Cut(string(stat), ") ")
		if fields := strings.Fields(rest); len(fields) > 1 && fields[1] == strconv.Itoa(pid) {
			child, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			check(t, err)
			check(t, syscall.Kill(child, syscall.SIGKILL))
			killed++
		}
	}
	if killed == 0 {
		t.Fatalf("process %d has no child", pid)
	}
}
