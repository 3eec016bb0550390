package diagnose_test

import (
	"fmt"
	"math"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/tabular"
	"github.com/dlnode/dlnode/internal/engine/diagnose"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train/report"
)

func TestColumnsThatGiveTheTargetAreNamed(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		model string
		row   func(a, b, c float64) []any
		want  []string
	}{
		"sum":           {linear, func(a, b, c float64) []any { return []any{a + b + c/3, a, b, a + b} }, []string{"ignore: [q, r]"}},
		"noisy sum":     {linear, func(a, b, c float64) []any { return []any{c * c, a, b, a + b + c/10} }, nil},
		"whole formula": {linear, func(a, b, c float64) []any { return []any{a, b, c, a + b - c} }, nil},
		"gaps":          {sigmoid, func(a, b, c float64) []any { return []any{a, map[bool]any{true: b, false: ""}[c > 0], a * b, c > 0} }, []string{"ignore: [q]"}},
		"categories":    {sigmoid, func(a, b, c float64) []any { return []any{a, b, fmt.Sprint("is", a > 0, c > 0), c > 0} }, []string{"ignore: [r]"}},
		"measurements":  {sigmoid, func(a, b, c float64) []any { return []any{a, b, math.Round(9*c) + math.Copysign(30, c), c > 0} }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			csv := table("p,q,r,y", 300, func(i int) string {
				x := float64(i + 1)
				return fmt.Sprintf("%v,%v,%v,%v", c.row(math.Sin(x), math.Sin(x*x), math.Sin(x*x*x))...)
			})
			s := onTrain(taskOf(t, csv, "data: {csv: {path: data.csv, target: y, missing: median}}\n"+c.model))
			s.Known = []report.Value{{Name: "accuracy", Value: 1}, {Name: "root_mean_squared_error", Value: 0.01}}
			wantTexts(t, diagnose.Assess(t.Context(), s).Warnings, c.want...)
			s.Known[0].Value, s.Known[1].Value = 0.8, 0.5 // an ordinary score is not questioned
			wantTexts(t, diagnose.Assess(t.Context(), s).Warnings)
		})
	}
}

func TestALeakIsFoundInAnArrayToo(t *testing.T) {
	t.Parallel()
	var x, y []float32
	for i := range 60 {
		x, y = append(x, float32(i*i%7), float32(i)), append(y, float32(2*i))
	}
	steps := &dataset.Preprocess{Array: &dataset.Array{Features: []tabular.Feature{{Scale: 1, High: 59}}}}
	data := memory(t, dataset.Info{Name: "npz", Input: []int{2}, Target: 1, Preprocess: steps}, x, y)
	j, err := job.Parse("job.yaml", []byte("data: synthetic\n"+linear))
	if err != nil {
		t.Fatal(err)
	}
	built, err := step.NewTask(j, data, nil)
	if err != nil {
		t.Fatal(err)
	}
	warnings := diagnose.Assess(t.Context(), onTrain(built, 0, 2)).Warnings
	wantTexts(t, warnings, "the target is a linear function of x[:, 1]: is that known")
}
