package step

import (
	"context"
	"fmt"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/realdata"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// BenchmarkStep measures whole steps in one process, with dense networks of 0.1, 1.9 and 19 million
// parameters on MNIST.
func BenchmarkStep(b *testing.B) {
	for _, c := range []struct {
		name   string
		units  []int
		global int
	}{
		{"small", []int{128}, 32},
		{"small", []int{128}, 128},
		{"small", []int{128}, 512},
		{"wide", []int{1024, 1024}, 128},
		{"large", []int{4000, 4000}, 32},
	} {
		for _, threads := range []int{1, 2} {
			b.Run(fmt.Sprintf("%s-%d/threads=%d", c.name, c.global, threads), func(b *testing.B) {
				benchmarkStep(b, mnistTask(b, c.units, c.global, c.global/threads), threads)
			})
		}
	}
}

func benchmarkStep(b *testing.B, t *Task, threads int) {
	f := solo(b, t, threads)
	for range 20 {
		f.advance(b)
	}
	b.ReportAllocs()
	for b.Loop() {
		f.advance(b)
	}
	b.ReportMetric(float64(t.Plan.Global)*float64(b.N)/b.Elapsed().Seconds(), "samples/s")
}

// mnistTask returns a dense network that trains for a million epochs.
func mnistTask(tb testing.TB, units []int, global, micro int) *Task {
	tb.Helper()
	env := dataset.Env{CacheDir: realdata.MNISTCache(tb), Offline: true}
	train, _, err := dataset.Open(context.Background(), &dataset.MNIST{}, env)
	if err != nil {
		tb.Fatal(err)
	}
	j := job.Default()
	j.Data, j.Loss, j.Metrics = &dataset.MNIST{}, "sparse_categorical_crossentropy", []string{"accuracy"}
	j.Model = []job.Section{nn.NewFlatten()}
	for _, n := range units {
		j.Model = append(j.Model, nn.NewDense(n, "relu"))
	}
	j.Model = append(j.Model, nn.NewDense(10, "softmax"))
	j.Optimizer, _ = optim.NewSpec("adam")
	j.Batch, j.Epochs = job.Batch{Global: global, Microbatch: micro}, 1<<20
	t := must(NewTask(j, train, nil))(tb)
	return t
}
