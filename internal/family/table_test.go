package family

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/format/ndarray"
)

func TestAMatrixOfSeveralTilesIsTransposed(t *testing.T) {
	shape, x := []int{101, 203}, make([]uint16, 101*203)
	for i := range x {
		x[i] = uint16(i)
	}
	if !slices.Equal(transpose(nil, x, shape, linearAxes), ndarray.Permute(x, shape, linearAxes...)) {
		t.Error("the result differs from the general permutation")
	}
}

func TestAConfigThatIsLargerThanItsWeightsAllocatesNothing(t *testing.T) {
	t.Parallel()
	dir := changed(t, "llama", ConfigFile, `{"vocab_size": 16777216, "intermediate_size": 16777216}`)
	m, err := Open(dir, Options{})
	must(t, err)
	path := filepath.Join(dir, weightsFile)
	_, forInference := m.matchAll(path)
	for _, err := range []error{forInference, m.matchBackbone(path)} {
		if err == nil || !strings.Contains(err.Error(), "do the weights belong to this config.json?") {
			t.Error(err)
		}
	}
}

func TestEveryBackboneFitsItsWeightsWhateverItsHead(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob(filepath.Join("testdata", "*", weightsFile))
	must(t, err)
	for _, path := range paths {
		for _, head := range []Head{Classifier, Embedding, Tagger} {
			m, err := Open(filepath.Dir(path), Options{Head: head})
			if err != nil { // not every model can have every head
				continue
			}
			if err := m.matchBackbone(path); err != nil {
				t.Errorf("as %s: %v", head, err)
			}
		}
	}
}

func TestABackboneWithoutLabelsIsComparedWithItsWeights(t *testing.T) {
	t.Parallel()
	dir := changed(t, "dinov2-backbone", ConfigFile, `{"mlp_ratio": 64}`)
	m, err := Open(dir, Options{Head: Classifier})
	must(t, err)
	if err := m.matchBackbone(filepath.Join(dir, weightsFile)); err == nil || !strings.Contains(err.Error(), "not fit") {
		t.Error(err)
	}
}

func TestAnUnusedTensorIsNoLargerThanTheModel(t *testing.T) {
	model := []checkpoint.Tensor{{Name: "kernel", Shape: []int{6}, Data: make([]float32, 6)}}
	if x, err := (Tensor{Name: "pooler", Shape: []int{2, 3}}).published(model); err != nil || len(x.Data) != 6 {
		t.Errorf("got %v (%v)", x, err)
	}
	for _, row := range []Tensor{
		{Name: "pooler", Shape: []int{7}},
		{Name: "pooler", Shape: []int{1 << 25, 1 << 25}},
		{Name: "pooler", Shape: []int{-1}},
		{Name: "pooler", Shape: []int{1 << 25, 1 << 25}, Ours: []string{"absent"}},
	} {
		if x, err := row.published(model); err == nil || x.Data != nil || !strings.Contains(err.Error(), row.Name) {
			t.Errorf("%+v: %d elements, and the error %v", row, len(x.Data), err)
		}
	}
}
