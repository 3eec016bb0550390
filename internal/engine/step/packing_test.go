package step

import (
	"context"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/allreduce/exact"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/packing"
	"github.com/dlnode/dlnode/internal/testutil/realdata"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

var packingTable = flag.Bool("packing", false, "pack the gradients of all examples and print the table of bench/experiments.md; takes minutes, so add -timeout 0")

// packed is the size of the packed frames of one step, in bytes per element.
type packed struct{ reduce, gather float64 }

// ofFloat32 returns the size relative to a ring that sends float32 in both phases.
func (p packed) ofFloat32() float64 { return (p.reduce + p.gather) / (4 + 4) }

// The size of packed gradients of real models on real data, and that packing doesn't change a sum.
func TestPackedGradientsAreSmall(t *testing.T) {
	cases := []struct {
		example       string
		global, micro int
		steps         []uint64
		most          float64 // of a ring of float32
	}{
		{"mnist-mlp", 128, 32, []uint64{5, 50, 500}, 1.15},
		{"mnist-mlp", 128, 8, []uint64{5, 50, 500}, 1.15},
		{"mnist-cnn", 128, 32, []uint64{5, 50, 250}, 1.15},
		{"cats-vs-dogs", 20, 5, []uint64{5, 50, 100}, 1.15},
		{"imdb-lstm", 32, 8, []uint64{5, 50, 250}, 0.25},
		{"imdb-lstm", 128, 32, []uint64{5, 50, 150}, 0.45},
	}
	if !*packingTable {
		cases = cases[:1]
		cases[0].steps = cases[0].steps[:1]
	}
	cache := t.TempDir()
	for _, c := range cases {
		t.Run(fmt.Sprintf("%s-%d-%d", c.example, c.global, c.micro), func(t *testing.T) {
			task := exampleTask(t, c.example, cache, c.global, c.micro)
			whileTraining(t, task, c.steps, func(a *Attempt, params []float32) {
				for _, world := range []int{2, 4, 8} {
					if world > task.Plan.MaxMicrobatches() {
						continue
					}
					p := packRing(t, task, a, params, world)
					if *packingTable {
						fmt.Printf("| %s | %d | %d | %d | %d | %.2f | %.2f | %.2f |\n",
							c.example, c.global, c.micro, world, a.Step, p.reduce, p.gather, p.ofFloat32())
					}
					if p.ofFloat32() > c.most {
						t.Errorf("step %d, %d ranks: %.3f + %.3f bytes an element, %.2f times those of float32, want at most %.2f",
							a.Step, world, p.reduce, p.gather, p.ofFloat32(), c.most)
					}
				}
			})
		})
	}
}

// exampleTask returns a job of examples/ with another batch.
func exampleTask(t *testing.T, name, cache string, global, micro int) *Task {
	t.Helper()
	j := must(job.Load(filepath.Join("..", "..", "..", "examples", name+".yaml")))(t)
	env := dataset.Env{CacheDir: cache, Offline: true}
	switch data := j.Data.(type) {
	case *dataset.MNIST:
		env.CacheDir = realdata.MNISTCache(t)
	case *dataset.IMDb:
		data.Path = realdata.Path(t, "aclImdb_v1_labelled.tar.gz")
	case *dataset.CatsVsDogs:
		data.Path = realdata.Path(t, "dogs-vs-cats-2000.tar")
	}
	train, test, err := dataset.Open(t.Context(), j.Data, env)
	if err != nil {
		t.Fatal(err)
	}
	j.Batch.Global, j.Batch.Microbatch = global, micro
	task := must(NewTask(j, train, test))(t)
	return task
}

// whileTraining trains until the last of the steps, and calls show with each attempt at them. The
// steps are in order.
func whileTraining(t *testing.T, task *Task, steps []uint64, show func(a *Attempt, params []float32)) {
	t.Helper()
	f := solo(t, task, 2)
	for f.state.Step <= steps[len(steps)-1] {
		for a := NextAttempt(task, f.state); a != nil; a = f.verdict.Retry {
			if a.Kind == Update && slices.Contains(steps, a.Step) {
				show(a, f.state.params)
			}
			if err := f.try(t.Context(), a); err != nil {
				t.Fatalf("training ended at step %d: %v", f.state.Step, err)
			}
		}
		f.Commit()
	}
}

// packRing sends an attempt's sums around a ring of the given size, in packed segments.
func packRing(t *testing.T, task *Task, a *Attempt, params []float32, world int) packed {
	t.Helper()
	const segment = 32 << 10
	sums, bits := rankSums(t, task, a, params, world)
	n := len(sums[0])
	total, mean := make([]float64, n), make([]float32, n)
	var reduced, gathered int
	for c := range world {
		for lo, end := c*n/world, (c+1)*n/world; lo < end; lo += segment {
			hi := min(lo+segment, end)
			for hop := range world {
				own := slices.Clone(sums[(c+1+hop)%world][lo:hi])
				if hop > 0 {
					wire := packing.AppendInts(nil, total[lo:hi])
					reduced += len(wire)
					if err := packing.AddInts(own, wire); err != nil {
						t.Fatal(err)
					}
				}
				copy(total[lo:hi], own)
			}
			exact.Finish(mean[lo:hi], total[lo:hi], lo, task.windows, a.GradExps, bits, float64(task.Plan.Count(a.Step)))
			gathered += (world - 1) * len(packing.AppendFloats(nil, mean[lo:hi]))
		}
	}
	for i := range total {
		want := 0.0
		for _, s := range sums {
			want += s[i]
		}
		if total[i] != want {
			t.Fatalf("element %d: the ring's total is %v, the sum %v", i, total[i], want)
		}
	}
	elements := float64(n * (world - 1))
	return packed{float64(reduced) / elements, float64(gathered) / elements}
}

// rankSums returns the sums of each rank of a world.
func rankSums(t *testing.T, task *Task, a *Attempt, params []float32, world int) (sums [][]float64, bits int) {
	t.Helper()
	engine := NewEngine(task, 1)
	for _, r := range shard.Assign(task.Plan.Microbatches(a.Step), slices.Repeat([]shard.Speed{{Wave: 1, Threads: 1}}, world), 0) {
		c := must(engine.Compute(context.Background(), a, r, params, nil))(t)
		sums = append(sums, slices.Clone(c.Grad.Acc()))
		bits = c.Grad.Bits()
	}
	return sums, bits
}
