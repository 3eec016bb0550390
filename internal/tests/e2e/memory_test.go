//go:build unix

package e2e

import (
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

func needPlainProgram(t *testing.T) {
	if longtest.Raced {
		t.Skip("the race detector multiplies the memory")
	}
	needProgram(t)
}

// footprint is a model on synthetic data, and the smallest model on the same data.
type footprint struct{ name, data, model, least, batch string }

var footprints = []footprint{
	{
		"mlp", "samples: 640, features: 784, classes: 10",
		"[{dense: {units: 1024, activation: relu}}, {dense: {units: 1024, activation: relu}}, {dense: {units: 10, activation: softmax}}]",
		"[{dense: {units: 10, activation: softmax}}]", "{global: 192, microbatch: 64}", // with two, the gradient stays in bands
	},
	{
		"cnn", "samples: 160, features: 784, classes: 10",
		`[{reshape: {target_shape: [28, 28, 1]}}, {conv2d: {filters: 32, kernel_size: 3, activation: relu}}, {conv2d: {filters: 64, kernel_size: 3, activation: relu}},
    max_pooling2d, batch_normalization, flatten, {dropout: {rate: 0.25}}, {dense: {units: 128, activation: relu}}, {dense: {units: 10, activation: softmax}}]`,
		"[{dense: {units: 10, activation: softmax}}]", "{global: 64, microbatch: 32}",
	},
	{
		"lstm", "samples: 160, features: 200, classes: 2, vocabulary: 10000",
		"[{embedding: {input_dim: 10000, output_dim: 128, mask_zero: true}}, {lstm: {units: 128, dropout: 0.2, recurrent_dropout: 0.1}}, {dense: {units: 2, activation: softmax}}]",
		"[{dense: {units: 2, activation: softmax}}]", "{global: 32, microbatch: 16}",
	},
}

func (f footprint) job(model string) job {
	return job{name: f.name, yaml: fmt.Sprintf(`name: %s
data: {synthetic: {%s}}
model: %s
loss: sparse_categorical_crossentropy
batch: %s
epochs: 1
checkpoint: {every_steps: 2}
`, f.name, f.data, model, f.batch)}
}

// forFootprints runs a subtest for each footprint, with one or two threads.
func forFootprints(t *testing.T, test func(t *testing.T, net footprint, threads int)) {
	for i, net := range footprints {
		for _, threads := range ifFull([]int{1 + i%2}, []int{1, 2}) {
			t.Run(fmt.Sprintf("%s/threads=%d", net.name, threads), func(t *testing.T) { test(t, net, threads) })
		}
	}
}

// The prediction of dlnode job show is safe as the limit of a container, however far the garbage collector lags.
func TestMemoryStaysWithinThePredictedLimit(t *testing.T) {
	needPlainProgram(t)
	test := func(t *testing.T, j job, threads int) {
		f := newFleet(t, j)
		predicted := f.predictedMemory(threads)
		used := f.peakMemory(threads, fmt.Sprintf("GOMEMLIMIT=%.0f", predicted/10*9)) // as dlnode sets it in a cgroup
		t.Logf("predicted %.1f MB, used %.1f MB", predicted/1e6, used/1e6)
		if used > predicted {
			t.Error("the memory used exceeds the prediction")
		}
	}
	forFootprints(t, func(t *testing.T, net footprint, threads int) { test(t, net.job(net.model), threads) })

	// This is the first to fail if the program has outgrown programBytes of package step.
	t.Run("smallest", func(t *testing.T) { test(t, footprints[0].job(footprints[0].least), 1) })
}

// The memory that dlnode job show predicts is what the process uses beyond one that trains the smallest model on the
// same data. An eighth is allowed for garbage. Collections stop the program, so that the garbage does not depend on the
// machine's load.
func TestMemoryIsAsPredicted(t *testing.T) {
	needPlainProgram(t)
	const withoutLag = "GODEBUG=gcstoptheworld=2"
	forFootprints(t, func(t *testing.T, net footprint, threads int) {
		large, small := newFleet(t, net.job(net.model)), newFleet(t, net.job(net.least))
		predicted := large.predictedMemory(threads) - small.predictedMemory(threads)
		used := large.peakMemory(threads, withoutLag) - small.peakMemory(threads, withoutLag)
		t.Logf("predicted %.1f MB, used %.1f MB (%+.1f %%)", predicted/1e6, used/1e6, 100*(used/predicted-1))
		if math.Abs(used-predicted) > predicted/8 {
			t.Error("the memory used is not within an eighth of the prediction")
		}
	})
}

var memoryLine = regexp.MustCompile(`(?m)^memory: ([0-9.]+) ([kMG]?B) alone, .*; ([0-9.]+) ([kMG]?B) per additional thread`)

// predictedMemory returns the bytes that job show predicts for one node.
func (f *fleet) predictedMemory(threads int) float64 {
	t := f.t
	t.Helper()
	out := dlnode(t, "job", "show", "--summary", f.job.file)
	m := memoryLine.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("job show prints no memory:\n%s", out)
	}
	return bytesOf(t, m[1], m[2]) + float64(threads-1)*bytesOf(t, m[3], m[4])
}

// peakMemory trains the job in a process with an environment variable, and returns its peak resident set in bytes.
func (f *fleet) peakMemory(threads int, variable string) float64 {
	t := f.t
	t.Helper()
	self, err := os.Executable()
	check(t, err)
	n := strconv.Itoa(threads)
	run := exec.Command(self, measureWord, program, "run", "--name", "alone", "--dir", filepath.Join(f.dir, "alone"), "--threads", n, f.job.file)
	return bytesOf(t, output(t, run, "GOMAXPROCS="+n, variable), "B")
}

// measureWord as first argument makes this program run a command and print its peak resident set. The kernel counts the parent's
// resident set at the fork, so the parent must be a new process.
const measureWord = "measure"

func measure(argv []string) error {
	p, err := rig.Command{Name: argv[0], Argv: argv, Log: "/dev/stderr", Stdout: io.Discard}.Start()
	if err != nil {
		return err
	}
	<-p.Done()
	fmt.Print(p.PeakRSS())
	return p.Err()
}

func bytesOf(t *testing.T, number, unit string) float64 {
	t.Helper()
	x, err := strconv.ParseFloat(number, 64)
	check(t, err)
	return x * map[string]float64{"B": 1, "kB": 1e3, "MB": 1e6, "GB": 1e9}[unit]
}
