package step

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// drawEmbeddingJob returns the text of a job with Adagrad and one or two embeddings. Its verb is the value of sparse.
func drawEmbeddingJob(t *rapid.T) string {
	between := func(name string, lo, hi int) int { return rapid.IntRange(lo, hi).Draw(t, name) }
	vocabulary, micro := between("vocabulary", 8, 300), between("microbatch", 1, 6)
	embedding := func(fields string) string {
		const text = "embedding: {input_dim: %d, output_dim: %d, sparse: %%[1]v, %s}"
		return fmt.Sprintf(text, vocabulary+between("unused rows", 0, 40), between("width", 1, 35), fields)
	}
	const head = ", dense: {units: 3, activation: softmax}"
	model := rapid.SampledFrom([]string{
		embedding("") + ", flatten, dense: {units: 5, activation: tanh}, dropout: 0.2" + head,
		embedding("mask_zero: true") + ", lstm: 4" + head,
		embedding("") + ", flatten, dense: {units: 4, name: deep}, " + embedding("inputs: input") +
			", flatten: {name: wide}, concatenate: {inputs: [deep, wide]}" + head,
		"embedding: {input_dim: 300, output_dim: 3, sparse: %[1]v}, global_average_pooling1d, activation: softmax",
	}).Draw(t, "model")
	return fmt.Sprintf(`seed: %d
data: {synthetic: {samples: %d, test_samples: 1, features: %d, classes: 3, vocabulary: %d}}
model: [%s]
loss: sparse_categorical_crossentropy
optimizer: {adagrad: {learning_rate: 0.2, initial_accumulator_value: %v}}
batch: {global: %d, microbatch: %d}
epochs: 2
validation: {split: 0.2}
`, between("seed", 0, 1000), between("samples", 10, 40), between("lookups", 3, 9), vocabulary, model,
		rapid.SampledFrom([]float64{0, 0.1}).Draw(t, "accumulator"), micro+between("batch", 0, 12), micro)
}

func TestWithAdagradSparseAndDenseEmbeddingsGiveTheSameModel(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		text, threads := drawEmbeddingJob(rt), rapid.IntRange(1, 3).Draw(rt, "threads")
		task := textTask(t, text, true)
		sparse := must(Fit(t.Context(), task, threads, nil))(t)
		dense := must(Fit(t.Context(), textTask(t, text, false), 1, nil))(t)
		if len(task.tables()) == 0 || sparse.Model != dense.Model {
			rt.Fatalf("%d sparse tables give the model %x, and dense ones %x", len(task.tables()), sparse.Model, dense.Model)
		}
		for _, want := range dense.Snapshot().State {
			if got, _ := checkpoint.Find(sparse.Snapshot().State, want.Name); !slices.Equal(got.Data, want.Data) {
				rt.Fatalf("%s is %v, want %v", want.Name, got.Data, want.Data)
			}
		}
	})
}

// lookupTask returns a task whose samples each predict a number by the mean of two rows. Each step has all samples.
func lookupTask(t *testing.T, tableRows int, fields string) (*Task, error) {
	const text = `data: {synthetic: {}}
model:
  - embedding: {input_dim: %d, output_dim: 1, sparse: true, embeddings_initializer: ones}
  - global_average_pooling1d
loss: mean_squared_error
batch: {global: 2, microbatch: 1}
epochs: 3
validation: none
%s`
	j, err := job.Parse("job.yaml", fmt.Appendf(nil, text, tableRows, fields))
	if err != nil {
		return nil, err
	}
	data := must(dataset.NewMemory(dataset.Info{Input: []int{2}, Target: 1}, nil, []float32{0, 1, 1, 3}, []float32{2, -1}))(t)
	return NewTask(j, data, nil)
}

// The expected rows are those of PyTorch 2.16, with Embedding(sparse=True) and the optimizer in the comment. Row 2 is
// unused.
func TestSparseOptimizersMatchPyTorch(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string][]float32{
		// SGD(0.1, momentum=0.9)
		"optimizer: {sgd: {learning_rate: 0.1, momentum: 0.9}}": {1.280406, 0.7372187, 1, 0.4568125},
		// Adagrad(0.1, initial_accumulator_value=0.1)
		"optimizer: lamb\nsparse_optimizer: {adagrad: {learning_rate: 0.1}}": {1.203229, 0.8051354, 1, 0.7827876},
		// SparseAdam(0.1)
		"sparse_optimizer: {adam: {learning_rate: 0.1}}": {1.299999, 0.7015857, 1, 0.7006231},
		// SparseAdam(0.1), after the used rows were multiplied by 0.95
		"optimizer: {adamw: {learning_rate: 0.1, weight_decay: 0.5}}": {1.142967, 0.5767936, 1, 0.5731414},
	} {
		got := finalState(t, must(lookupTask(t, 4, fields))(t)).params
		if !slices.EqualFunc(got, want, func(a, b float32) bool { return math.Abs(float64(a-b)) < 1e-5 }) {
			t.Errorf("%s: got %v, want %v", fields, got, want)
		}
	}
}

func TestRowsThatAStepDoesNotUseKeepTheirWeightsAndOptimizerState(t *testing.T) {
	t.Parallel()
	task := testTask(t, wholeJob("sparsequantized")) // with AdamW, whose momentum and decay would move any row
	r, table := solo(t, task, 1), task.tables()[0]
	r.advance(t)
	before := NewState(task)
	CopyState(before, r.state, Sequential)
	r.advance(t)

	used, x := map[int]bool{}, make([]float32, task.Trained.InputLen())
	for mb := range task.Plan.Microbatches(1) {
		for _, i := range task.Plan.Samples(1, mb, nil) {
			must(task.Train.Read(i, x, make([]float32, 1)))(t)
			for _, index := range x {
				used[int(index)] = true
			}
		}
	}
	vectors := func(s *State) [][]float32 { return append([][]float32{s.tables[0].params}, s.tables[0].slots...) }
	for k, old := range vectors(before) {
		for row, width := 0, table.Shape[1]; row < table.Shape[0]; row++ {
			if isKept := slices.Equal(old[row*width:][:width], vectors(r.state)[k][row*width:][:width]); isKept == used[row] {
				t.Errorf("vector %d, row %d: used %v, kept %v", k, row, used[row], isKept)
			}
		}
	}
}

func TestAnEngineAllocatesNothingOfTheSizeOfATable(t *testing.T) { // not parallel, since it counts all allocations
	const tableRows = 1 << 22
	for _, fields := range []string{"", "sync: {local_steps: 1}"} {
		task := must(lookupTask(t, tableRows, "optimizer: sgd\n"+fields))(t)
		s := task.Start()
		WatchSum(s, Sequential) // allocates the checksums of the rows
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		r := newSolo(task, s, 2)
		r.parts = true // so the rank sends its rows
		for !r.Done() {
			r.advance(t)
		}
		r.Close()
		runtime.ReadMemStats(&after)
		if bytes := after.TotalAlloc - before.TotalAlloc; bytes > tableRows/4 {
			t.Errorf("%q: training allocates %d bytes for a table of %d", fields, bytes, 4*tableRows)
		}
	}
}

func TestAFlippedBitInAnyRowIsFoundBeforeItsGradientIsApplied(t *testing.T) {
	t.Parallel()
	for row, isUsed := range []bool{true, true, false, true} {
		for bit := range 32 {
			r := solo(t, must(lookupTask(t, 4, "optimizer: adagrad"))(t), 1)
			r.advance(t)
			r.state.params[row] = math.Float32frombits(math.Float32bits(r.state.params[row]) ^ 1<<bit)
			want := fmt.Sprintf("row %d of embedding/embeddings is corrupt", row)
			if err := r.next(t.Context()); isUsed != strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("bit %d of row %d: the step returns %v", bit, row, err)
			}
			if err := CheckAllRows(r.state, Sequential); fmt.Sprint(err) != want {
				t.Errorf("bit %d of row %d: CheckAllRows returns %v", bit, row, err)
			}
		}
	}
}

// Between the check and the update, the row is one that only another rank has read.
func TestAnUpdateDoesNotHideAFlippedBit(t *testing.T) {
	t.Parallel()
	task := must(lookupTask(t, 4, "optimizer: adagrad"))(t)
	r := solo(t, task, 1)
	must(r.Compute(t.Context()))(t)
	r.state.params[3] = math.Float32frombits(math.Float32bits(r.state.params[3]) ^ 1)
	r.Commit()
	spare := NewState(task)
	CopyState(spare, r.state, Sequential)
	if err := r.next(t.Context()); !strings.Contains(fmt.Sprint(err), "row 3 of embedding/embeddings is corrupt") {
		t.Errorf("the next step returns %v", err)
	}
	if IsIntact(spare, ChecksumsOf(spare, Sequential), Sequential) {
		t.Error("a copy of the state counts as intact")
	}
}

// A node that resumes or joins computes the checksums from the weights, while the others have renewed theirs row by
// row.
func TestTheChecksumOfAStateDoesNotDependOnItsHistory(t *testing.T) {
	t.Parallel()
	task := testTask(t, wholeJob("sparse"))
	r, restored := solo(t, task, 2), false
	for !r.Done() {
		restored = restored || r.state.Next == Restore
		r.advance(t)
		loaded := must(FromSnapshot(task, Snapshot(task, r.state)))(t)
		if got, want := ChecksumsOf(r.state, Sequential), ChecksumsOf(loaded, Sequential); got != want {
			t.Fatalf("version %d has the checksums %x, and its checkpoint %x", r.Transition(), got, want)
		}
		loaded = must(FromSnapshot(task, Snapshot(task, r.state)))(t)
		loaded.tables[1].params[5]++ // as after an incorrect update
		if WatchSum(loaded, Sequential) == WatchSum(r.state, Sequential) {
			t.Fatalf("version %d: the checksum does not cover the second table", r.Transition())
		}
	}
	if !restored {
		t.Error("the job has not restored its best weights")
	}
}

func TestSparseTablesEndTheSameWithEveryAllReduce(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	for i, name := range []string{"sparse", "sparsequantized"} {
		sameStateEveryWay(t, testTask(t, wholeJob(name)), i)
	}
}

func TestWhatSparseTablesDoNotSupportIsRejectedByName(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"optimizer: rmsprop":     "job.yaml:9: optimizer: rmsprop cannot update an embedding with sparse: true (add a sparse_optimizer",
		"sparse_optimizer: lamb": "job.yaml:9: sparse_optimizer: lamb cannot update an embedding with sparse: true (use adagrad,",
		"clip_norm: 1":           "job.yaml:9: clip_norm: is not supported with an embedding with sparse: true",

		"sync: {virtual_workers: 2, local_steps: 5}": "job.yaml:9: sync.local_steps: must be 1 with an embedding with sparse: true",
	} {
		if _, err := lookupTask(t, 4, fields); !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", fields, err, want)
		}
	}

	const text = `data: {synthetic: {samples: 9, test_samples: 1, features: 4, classes: 3, vocabulary: 8}}
model: [embedding: {input_dim: 8, output_dim: 2, name: table, %s}, %s flatten, dense: {units: 3, activation: softmax}]
loss: sparse_categorical_crossentropy
sparse_optimizer: sgd`
	for _, layers := range []string{
		"shared: {layer: table, reverse: true},",
		"flatten: {name: first}, shared: {layer: table, inputs: input}, flatten: {name: second}, add: {inputs: [first, second]},",
	} {
		_, err := openTask(t, parseJob(t, text, "sparse: true", layers))
		if _, ok := errors.AsType[*nn.LayerError](err); !ok || !strings.Contains(err.Error(), "sparse: true cannot be shared") {
			t.Errorf("%s: got %v", layers, err)
		}
	}
	for _, fields := range []string{"sparse: false", "sparse: true, trainable: false"} {
		if _, err := openTask(t, parseJob(t, text, fields, "")); !strings.Contains(fmt.Sprint(err), "sparse_optimizer: has nothing") {
			t.Errorf("%s: got %v", fields, err)
		}
	}
}
