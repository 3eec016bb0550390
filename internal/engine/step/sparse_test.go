package step

import (
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/shard"
)

func TestSparseGradientsChangeNoBit(t *testing.T) {
	t.Parallel()
	const samples, steps = 24, 6
	j, err := job.Parse("sparse.yaml", []byte(`data: {synthetic: {}}
model: [embedding: {input_dim: 3000, output_dim: 11, mask_zero: true}, global_average_pooling1d, dense: {units: 2, activation: softmax}]
loss: sparse_categorical_crossentropy
batch: {global: 12, microbatch: 3}
epochs: 2
`))
	if err != nil {
		t.Fatal(err)
	}
	x, y := make([]float32, samples*steps), make([]float32, samples)
	for i := range samples {
		y[i] = float32(i % 2)
		copy(x[i*steps:], []float32{744, float32(1 + i*i*37%1400), 2999, float32(i % 3)}) // row 744 is in two blocks, and one block has no row
	}
	data := must(dataset.NewMemory(dataset.Info{Input: []int{steps}, Target: 1, Classes: 2}, nil, x, y))(t)
	task := must(NewTask(j, data, nil))(t)
	fit := func(sparse bool) (state [32]byte, digest uint64) {
		r := solo(t, task, 1)
		if !sparse {
			r.pool.engine.fault = func(*Attempt, int, int, []float32) {}
		}
		w := r.pool.engine.workers[0]
		for !r.Done() {
			r.advance(t)
		}
		must(r.pool.computeAndWait(t.Context(), NextAttempt(task, task.Start()), shard.Range{Hi: 4}, r.state.params))(t)
		if (len(w.sparse) > 0) != sparse {
			t.Fatalf("%d sparse tables", len(w.sparse))
		}
		return r.Digest(), w.digest()
	}
	state, digest := fit(true)
	if wantState, wantDigest := fit(false); state != wantState || digest != wantDigest {
		t.Errorf("state %x and digest %x, but %x and %x with dense gradients", state, digest, wantState, wantDigest)
	}
}
