package family

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/nn"
)

// lossOfPairs reads JSON records as one batch of the tiny embedding model. It returns the mean loss and its gradient by the scale of the
// first normalization.
func lossOfPairs(t *testing.T, records string, scored bool) (loss float64, gradient []float64) {
	t.Helper()
	m, err := Open("testdata/sentences", Options{})
	must(t, err)
	must(t, m.ForPairs())
	_, params, err := m.Load("testdata/sentences/" + weightsFile)
	must(t, err)

	blank, _ := dataset.NewSpec("pairs")
	spec := blank.(*dataset.Pairs)
	spec.Path = filepath.Join(t.TempDir(), "pairs.json")
	must(t, os.WriteFile(spec.Path, []byte(records), 0o644))
	if scored {
		spec.Score = "score"
	} else if strings.Contains(records, "negative") {
		spec.Negatives = []string{"negative"}
	}
	data, _, err := dataset.Open(t.Context(), spec, dataset.Env{CacheDir: t.TempDir(), Fitted: m.Preprocessing})
	must(t, err)
	info, b := data.Info(), &nn.Batch{N: data.Len()}
	for i := range b.N {
		x, y := make([]float32, info.InputLen()), make([]float32, info.Target)
		id, err := data.Read(i, x, y)
		must(t, err)
		b.X, b.Y, b.IDs = append(b.X, x...), append(b.Y, y...), append(b.IDs, id)
	}
	must(t, dataset.Close(data))

	net, err := nn.Build(nn.Spec{Layers: m.Layers, Siamese: true, Loss: recipe.Loss(recipe.OfPairs(info))}, info.Input, nn.Target{Len: info.Target})
	must(t, err)
	w, grads := net.NewLossWorkspace(b.N), make([]float32, len(params))
	w.Forward(params, b, nn.Key{}, true)
	w.Backward(params, grads, nil)
	for _, one := range w.Losses() {
		loss += one / float64(b.N)
	}
	scale := net.Tensors()[slices.IndexFunc(net.Tensors(), func(t nn.Tensor) bool { return strings.HasSuffix(t.Name, "/gamma") })]
	for _, g := range grads[scale.Off:][:scale.Len] {
		gradient = append(gradient, float64(g)/float64(b.N))
	}
	return loss, gradient
}

// The values are recorded by bench/pretrained/pairs.py.
func TestLossesOfPairsEqualThoseOfSentenceTransformers(t *testing.T) {
	t.Parallel()
	type batch struct {
		Name     string
		Rows     json.RawMessage
		Loss     float64
		Gradient []float64
	}
	near := func(a, b float64) bool { return math.Abs(a-b) <= 1e-6+1e-4*math.Abs(b) }
	for _, want := range readJSON[[]batch](t, "testdata/pairs.json") {
		loss, gradient := lossOfPairs(t, string(want.Rows), want.Name == "scores")
		if !near(loss, want.Loss) || !slices.EqualFunc(gradient, want.Gradient, near) {
			t.Errorf("%s: got the loss %v and the gradient %v, want %v and %v", want.Name, loss, gradient, want.Loss, want.Gradient)
		}
	}
}

func TestRightAndRepeatedTextsAreNoNegatives(t *testing.T) {
	t.Parallel()
	for _, records := range []string{
		`[{"query": "good", "document": "film"}, {"query": "bad", "document": "FILM"}]`,
		`[{"query": "good", "document": "film"}, {"query": "good", "document": "soup"}]`,
		`[{"query": "good", "document": "film"}, {"query": "film", "document": "good"}]`,
		`[{"query": "good", "document": ["film", "soup"]}, {"query": "bad", "document": ["soup", "film"]}]`,
		`[{"query": "good", "document": "film", "negative": "soup"}, {"query": "good", "document": "soup"}]`,
	} {
		if loss, gradient := lossOfPairs(t, records, false); loss != 0 || slices.Max(gradient) != 0 {
			t.Errorf("%s: got the loss %v and the gradient %v, want 0", records, loss, gradient)
		}
	}
}
