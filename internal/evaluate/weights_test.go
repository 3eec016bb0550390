package evaluate

import (
	"fmt"
	"math"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/run"
)

// The values are those of scikit-learn 1.9.1, with and without sample_weight.
func TestScoresOfATableWithWeightsEqualThoseOfScikitLearn(t *testing.T) {
	t.Parallel()
	rows := "x,w,class,number\n"
	for k := range 21 {
		x, class := float64(k-10)/4, k*k%3
		if k%5 == 0 {
			class = 2
		}
		rows += fmt.Sprintf("%.2f,%.1f,%c,%v\n", x, 1.5*float64(k%4), "abc"[class], x*x+0.125)
	}
	path := written(t, "t.csv", rows)
	for _, c := range []struct {
		target, layer, loss string
		kernel              []float32
		want                map[string]float64
	}{
		{"class", "units: 3, activation: softmax", "sparse_categorical_crossentropy", []float32{1, 0, -1},
			map[string]float64{
				"log_loss": 1.7250903, "weighted_log_loss": 1.8475693, "accuracy": 0.1904762, "weighted_accuracy": 0.1,
			}},
		{"number", "units: 1", "mean_squared_error", []float32{1}, map[string]float64{
			"mean_absolute_error": 2.4404762, "weighted_mean_absolute_error": 2.1,
			"weighted_root_mean_squared_error": 2.9730561, "baseline of weighted_mean_absolute_error": 1.6,
		}},
	} {
		const text = "data: {csv: {path: '%s', target: %s, numeric: [x], ignore: [%s], sample_weight: w, " +
			"normalize: none, normalize_target: none}}\nmodel: [dense: {%s}]\nloss: %s"
		other := map[string]string{"class": "number", "number": "class"}[c.target]
		model := untrained(t, fmt.Sprintf(text, path, c.target, other, c.layer, c.loss), nil)
		model.Snapshot.Model[0].Data = c.kernel
		loader := run.Loader{Env: dataset.Env{CacheDir: t.TempDir()}}
		req := Request{Model: model, Data: Data{Path: path}, Scores: UsualScores, Baseline: true, Loader: loader}
		r, err := Run(t.Context(), req)
		must(t, err)
		got, first := r.Scores, r.Card.WeightedScores[0]
		got["baseline of "+first.Name] = first.Baseline.Value
		if c := r.Assessment.Comparisons[0]; got[c.Metric] == 0 {
			got[c.Metric] = float64(c.Model)
		}
		for name, want := range c.want {
			if !(math.Abs(got[name]-want) < 1e-6) {
				t.Errorf("%s is %v, want %v", name, got[name], want)
			}
		}
	}
}

func TestAllRecordsOfASmallModelAreScored(t *testing.T) {
	t.Parallel()
	const records = 12_000
	req, _ := signRun(t)
	rows := []byte("x,sign\n")
	for i := range records {
		rows = fmt.Appendf(rows, "%d.5,%s\n", i, []string{"minus", "plus"}[i%2])
	}
	req.Data, req.Scores = Data{Path: written(t, "many.csv", string(rows))}, AffordableScores
	r, err := Run(t.Context(), req)
	must(t, err)
	if r.Card.Records != records {
		t.Errorf("%d of %d records are scored", r.Card.Records, records)
	}
}
