package runner

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/job"
)

func metricOfJob(t *testing.T, text, name string) legend.Metric {
	t.Helper()
	j, err := job.ParseWithoutData("job.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	all := metricsOf(j, "")
	i := slices.IndexFunc(all, func(m legend.Metric) bool { return m.Name == name })
	if i < 0 {
		t.Fatalf("no %s among %v", name, all)
	}
	return all[i]
}

func TestEachMetricOfEachOutputHasItsDirection(t *testing.T) {
	t.Parallel()
	const text = `
model: [dense: {name: price, units: 1}, dense: {name: error, units: 2, activation: softmax}]
outputs:
  - {layer: price, loss: mse, metrics: [mape, r2]}
  - {layer: error, loss: sparse_categorical_crossentropy, metrics: [accuracy]}
`
	for name, want := range map[string]legend.Direction{
		"loss":                                 legend.Lower,
		"price_loss":                           legend.Lower,
		"price_mean_absolute_percentage_error": legend.Lower,
		"price_r2_score":                       legend.Higher,
		"error_accuracy":                       legend.Higher,
	} {
		if got := metricOfJob(t, text, name).Better; got != want {
			t.Errorf("%s: %q is better, want %q", name, got, want)
		}
	}
}

func TestLossesWithOtherTermsHaveOtherDefinitions(t *testing.T) {
	t.Parallel()
	const loss = "loss: binary_crossentropy\n"
	jobs := map[string]string{}
	for _, text := range []string{
		loss + "model: [dense: 1]",
		loss + "model: [dense: 1]\nlabel_smoothing: 0.1",
		loss + "model: [dense: {units: 1, kernel_regularizer: {l2: 0.1}}]",
		loss + "model: [dense: {units: 1, kernel_regularizer: {l2: 0.2}}]",
		"loss: mse\nmodel: [dense: 1]",
	} {
		definition := metricOfJob(t, text, "loss").Definition
		if other, found := jobs[definition]; found {
			t.Errorf("%q and %q have the same loss, %s", other, text, definition)
		}
		jobs[definition] = text
	}
}
