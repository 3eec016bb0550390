package infer_test

import (
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/interop/onnx"
	"github.com/dlnode/dlnode/nn"
)

// The loss moves the output of the true class to -1 and the others to -3, so the outputs can't be mistaken for probabilities.
func init() {
	residual := func(p, y []float32, class int) float32 {
		if class == int(y[0]) {
			return p[class] + 1
		}
		return p[class] + 3
	}
	nn.RegisterLoss("scores", nn.CustomLoss{
		Classes: true,
		Value: func(p, y []float32) (sum float64) {
			for class := range p {
				sum += math.Pow(float64(residual(p, y, class)), 2)
			}
			return sum
		},
		Gradient: func(p, y, d []float32) {
			for class := range p {
				d[class] = 2 * residual(p, y, class)
			}
		},
	})
}

func TestAModelWithACustomClassificationLossIsAClassifier(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	saved := trainRun("custom", `
data: {csv: {path: houses.csv, target: kind, ignore: [price, photo]}}
model: [{dense: {units: 2}}]
loss: scores
metrics: [accuracy]`)
	model := must(infer.Load(saved))

	if e := must(model.Evaluate(ctx, "houses.csv")); e.Samples != 48 || e.Metrics["accuracy"] != 1 {
		t.Errorf("got the evaluation %+v, want an accuracy of 1 on 48 samples", e)
	}
	for rooms, want := range map[string]string{"1": "flat", "6": "house"} {
		p := must(model.Predict(ctx, infer.Row{"rooms": rooms, "town": "Ulm"}))
		if len(p.Classes) != 2 || p.Classes[0].Name != want {
			t.Errorf("%s rooms: got the classes %v, want %s first", rooms, p.Classes, want)
		}
	}

	snap, _, err := must(locate.Find(saved)).LoadNewest(nil)
	check(err)
	out := must(onnx.Export(snap, onnx.Options{})).Outputs[0]
	if out.Content != "the score of each class" || !slices.Equal(out.Classes, []string{"flat", "house"}) {
		t.Errorf("the exported output is %+v", out)
	}
}
