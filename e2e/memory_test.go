//go:build unix

package e2e

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// footprint is a model on synthetic data, and the smallest model on the same data.
type footprint struct{ name, data, model, least, batch string }

var footprints = []footprint{
	{
		"mlp", "samples: 640, features: 784, classes: 10",
		"[{dense: {units: 1024, activation: relu}}, {dense: {units: 1024, activation: relu}}, {dense: {units: 10, activation: softmax}}]",
		"[{dense: {units: 10, activation: softmax}}]", "{global: 128, microbatch: 64}",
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
	longtest.Only(t)
	const smallExtra = 5e6 // the peak of the smallest model has 3 to 8 MB that larger ones don't need in addition to their vectors
	for _, net := range footprints {
		for threads := 1; threads <= 2; threads++ {
			predicted := predictedMemory(t, net.job(net.model), threads) - predictedMemory(t, net.job(net.least), threads)
			used := resident(t, net.job(net.model), threads) - resident(t, net.job(net.least), threads) + smallExtra
			t.Logf("%s, threads %d: predicted %.1f MB, used %.1f MB (%+.1f %%)", net.name, threads, predicted/1e6, used/1e6, 100*(used/predicted-1))
			if !longtest.Raced && math.Abs(used-predicted) > predicted/8 {
				t.Errorf("%s, threads %d: used %.1f MB, predicted %.1f MB", net.name, threads, used/1e6, predicted/1e6)
			}
		}
	}
}

// resident returns the peak resident set of a process that trains a job, in bytes. The kernel counts the parent's resident
// set at the fork, so the parent is a new process of this program: see measure.
func resident(t *testing.T, j job, threads int) float64 {
	t.Helper()
	f := newFleet(t, j)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	n := strconv.Itoa(threads)
	c := exec.Command(self, measureWord, program, "run", "--name", "alone", "--dir", f.nodeDir("alone"), "--threads", n, f.jobFile())
	c.Env = append(os.Environ(), "GOMAXPROCS="+n)
	var log strings.Builder
	c.Stderr = &log
	out, err := c.Output()
	if err != nil {
		t.Fatalf("%v\n%s", err, log.String())
	}
	rss, err := strconv.ParseFloat(strings.TrimSpace(string(out)), 64)
	if err != nil {
		t.Fatal(err)
	}
	return rss
}

// measureWord as first argument makes this program run a command and print its peak resident set.
const measureWord = "measure"

func measure(command []string) int {
	c := exec.Command(command[0], command[1:]...)
	c.Stderr = os.Stderr
	if err := c.Run(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	u, ok := c.ProcessState.SysUsage().(*syscall.Rusage)
	if !ok {
		return 1
	}
	fmt.Println(u.Maxrss * 1024)
	return 0
}

var memoryLine = regexp.MustCompile(`(?m)^memory: ([0-9.]+) ([kMG]?B) alone, .*; ([0-9.]+) ([kMG]?B) per additional thread`)

// predictedMemory returns what job show predicts, in bytes.
func predictedMemory(t *testing.T, j job, threads int) float64 {
	t.Helper()
	file := filepath.Join(t.TempDir(), "job.yaml")
	if err := os.WriteFile(file, []byte(j.yaml), 0o644); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(program, "job", "show", "--summary", file).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	m := memoryLine.FindSubmatch(out)
	if m == nil {
		t.Fatalf("job show prints no memory:\n%s", out)
	}
	return bytesOf(t, m[1], m[2]) + float64(threads-1)*bytesOf(t, m[3], m[4])
}

func bytesOf(t *testing.T, number, unit []byte) float64 {
	t.Helper()
	x, err := strconv.ParseFloat(string(number), 64)
	if err != nil {
		t.Fatal(err)
	}
	return x * map[string]float64{"B": 1, "kB": 1e3, "MB": 1e6, "GB": 1e9}[string(unit)]
}
