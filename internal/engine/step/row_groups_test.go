package step

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// weightedClicks returns a task on the rows of a click log that where selects.
func weightedClicks(t *testing.T, inPlace bool, where string, batch int) *Task {
	t.Helper()
	dir := t.TempDir()
	for name, lo := range map[string]int{"train.parquet": 0, "validation.parquet": 300} {
		file := must(parquetfile.Encode(parquetfile.ClickLog(lo, lo+300), 50))(t)
		if err := os.WriteFile(filepath.Join(dir, name), file, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return textTask(t, `
data:
  csv: {path: %q, in_place: %t, where: %q, target: y, sample_weight: n, ignore: [user, price], test_split: 0}
model: [dense: {units: 1, activation: sigmoid}]
loss: binary_crossentropy
metrics: [accuracy]
optimizer: {sgd: {learning_rate: 0.01}}
batch: {global: %d, microbatch: 4}
shuffle: shards
epochs: 2
`, dir, inPlace, where, batch)
}

// With all rows in one batch, their order changes only the rounding.
func TestWeightsAndWhereTrainInPlaceAsOnTheWholeTable(t *testing.T) {
	t.Parallel()
	results := func(inPlace bool) (all []float64) {
		for _, e := range finalState(t, weightedClicks(t, inPlace, "color=red,blue", 300)).History {
			all = append(all, float64(e.Samples), float64(e.Train[0]), float64(e.Train[1]))
			all = append(all, float64(e.Validation[0]), float64(e.Validation[1]))
		}
		return all
	}
	if diff := cmp.Diff(results(false), results(true), cmpopts.EquateApprox(1e-5, 0)); diff != "" {
		t.Error(diff)
	}
}

func TestAStepWithoutSamplesKeepsTheLossOfItsEpochFinite(t *testing.T) {
	t.Parallel()
	task := weightedClicks(t, true, "user=u1,u2,u3,u4,u5,u6", 4)
	if loss := finalState(t, task).History[0].Train[0]; !(loss > 0) {
		t.Errorf("the loss is %v", loss)
	}
}

func TestALoanHasTheWeightsAndTheSkippedRowsOfItsMicrobatch(t *testing.T) {
	t.Parallel()
	task := weightedClicks(t, true, "color=red,blue", 40)
	own, borrowed := newSamples(task), newSamples(task)
	borrowed.loans = &loans{borrow: lendFrom(t, task, slices.Clone[[]byte])}
	for index := range task.Plan.MaxMicrobatches() {
		mb := microbatch{kind: Update, step: 0, index: index}
		if err := errors.Join(own.load(mb), borrowed.load(mb)); err != nil || borrowed.loans.find(mb) == nil {
			t.Fatalf("microbatch %d was not borrowed: %v", index, err)
		}
		if !reflect.DeepEqual(own.batch, borrowed.batch) || !reflect.DeepEqual(own.found, borrowed.found) {
			t.Errorf("microbatch %d is %v, want %v", index, borrowed.batch, own.batch)
		}
	}
}
