package e2e

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// A node joins a run whose state is just large, at the first attempt, and neither side needs a second copy of the state.
func TestAJoinOfALargeStateFitsTheEstimate(t *testing.T) {
	needPlainProgram(t)
	const params, baseline = 4100 * 4110, 80e6
	f := newFleet(t, job{name: "large", yaml: `data: {synthetic: {samples: 64, test_samples: 4, features: 4, classes: 4}}
model: [{dense: {units: 4100, activation: relu}}, {dense: {units: 4100, activation: relu}}, {dense: {units: 4, activation: softmax}}]
loss: sparse_categorical_crossentropy
optimizer: {adam: 0.00001}
batch: {global: 4, microbatch: 2}
epochs: 1000
checkpoint: {every_steps: 0}
`})
	donor := f.start("donor", rig.Node{})
	f.reach(1)
	joining := f.start("joining", rig.Node{})
	joining.await("three steps together", func(o rig.Output) bool {
		copied, ok := o.Event("copied")
		return ok && o.Progress.Step >= copied.Step+3
	})
	if failed, ok := joining.Output().Event("copy"); ok {
		t.Errorf("an attempt to copy the state failed: %s", failed.Text)
	}
	for _, p := range []*process{donor, joining} {
		if got := (p.peakResident() - baseline) / params; got > 32 {
			t.Errorf("%s has needed %.1f bytes per parameter", p.ID, got)
		}
	}
}

func needPlainProgram(t *testing.T) {
	if longtest.Raced {
		t.Skip("the race detector multiplies the memory")
	}
	needProgram(t)
}

// peakResident returns the largest resident set of a running process so far, in bytes.
func (p *process) peakResident() float64 {
	p.f.t.Helper()
	kilobytes, err := p.Counter("status", "VmHWM:", 0)
	check(p.f.t, err)
	return 1024 * kilobytes
}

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
	needPlainProgram(t)
	const smallExtra = 5e6 // the peak of the smallest model has 3 to 8 MB that larger ones don't need in addition to their vectors
	for i, net := range footprints {
		for _, threads := range ifFull([]int{1 + i%2}, []int{1, 2}) {
			predicted, used := memoryOf(t, net.job(net.model), threads)
			leastPredicted, leastUsed := memoryOf(t, net.job(net.least), threads)
			predicted, used = predicted-leastPredicted, used-leastUsed+smallExtra
			t.Logf("%s, threads %d: predicted %.1f MB, used %.1f MB (%+.1f %%)", net.name, threads, predicted/1e6, used/1e6, 100*(used/predicted-1))
			if math.Abs(used-predicted) > predicted/8 {
				t.Errorf("%s, threads %d: used %.1f MB, predicted %.1f MB", net.name, threads, used/1e6, predicted/1e6)
			}
		}
	}
}

var memoryLine = regexp.MustCompile(`(?m)^memory: ([0-9.]+) ([kMG]?B) alone, .*; ([0-9.]+) ([kMG]?B) per additional thread`)

// memoryOf returns what job show predicts, and the peak resident set of a process that has trained the job, in bytes.
func memoryOf(t *testing.T, j job, threads int) (predicted, used float64) {
	t.Helper()
	f := newFleet(t, j)
	defer f.killAll()
	out := dlnode(t, "job", "show", "--summary", f.job.file)
	m := memoryLine.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("job show prints no memory:\n%s", out)
	}
	p := f.start("alone", withThreads(rig.Node{Flags: []string{"--after-end", "stay"}}, threads))
	p.event("finished")
	f.until("the final evaluation", func() bool { return strings.Contains(p.log(), "saved model") })
	return bytesOf(t, m[1], m[2]) + float64(threads-1)*bytesOf(t, m[3], m[4]), p.peakResident()
}

func bytesOf(t *testing.T, number, unit string) float64 {
	t.Helper()
	x, err := strconv.ParseFloat(number, 64)
	check(t, err)
	return x * map[string]float64{"B": 1, "kB": 1e3, "MB": 1e6, "GB": 1e9}[unit]
}
