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

// The memory that dlnode job show predicts is what the process uses beyond one that trains the smallest model on the same
// data. An eighth is allowed for garbage that is not collected yet.
func TestMemoryIsAsPredicted(t *testing.T) {
	needPlainProgram(t)
	const smallExtra = 5e6 // the peak of the smallest model has 3 to 8 MB that larger ones don't need in addition to their vectors
	for i, net := range footprints {
		for _, threads := range ifFull([]int{1 + i%2}, []int{1, 2}) {
			agrees := false
			large, small := math.Inf(1), math.Inf(1) // the lowest peaks so far
			for attempt := 0; attempt < memoryAttempts && !agrees; attempt++ {
				predicted, used := memoryOf(t, net.job(net.model), threads)
				leastPredicted, leastUsed := memoryOf(t, net.job(net.least), threads)
				large, small = min(large, used), min(small, leastUsed)
				predicted, used = predicted-leastPredicted, large-small+smallExtra
				t.Logf("%s, threads %d: predicted %.1f MB, used %.1f MB (%+.1f %%)",
					net.name, threads, predicted/1e6, used/1e6, 100*(used/predicted-1))
				agrees = math.Abs(used-predicted) <= predicted/8
			}
			if !agrees {
				t.Errorf("%s, threads %d: the memory used is not within an eighth of the prediction", net.name, threads)
			}
		}
	}
}

// memoryAttempts is how often a peak is measured before it counts as wrong. On a busy machine the garbage collector
// falls behind, which can only raise a peak, so the lowest peak of several runs is the one that the program needs.
const memoryAttempts = 4

var memoryLine = regexp.MustCompile(`(?m)^memory: ([0-9.]+) ([kMG]?B) alone, .*; ([0-9.]+) ([kMG]?B) per additional thread`)

// memoryOf returns what job show predicts, and the peak resident set of a process that has trained the job, in bytes.
func memoryOf(t *testing.T, j job, threads int) (predicted, used float64) {
	t.Helper()
	f := newFleet(t, j)
	out := dlnode(t, "job", "show", "--summary", f.job.file)
	m := memoryLine.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("job show prints no memory:\n%s", out)
	}
	self, err := os.Executable()
	check(t, err)
	n := strconv.Itoa(threads)
	run := exec.Command(self, measureWord, program, "run", "--name", "alone", "--dir", filepath.Join(f.dir, "alone"), "--threads", n, f.job.file)
	return bytesOf(t, m[1], m[2]) + float64(threads-1)*bytesOf(t, m[3], m[4]), bytesOf(t, output(t, run, "GOMAXPROCS="+n), "B")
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
