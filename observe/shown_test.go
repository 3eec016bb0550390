package observe

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/format/legend"
)

func parseRun(t *testing.T, text string) (r Run) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestARunIsShownAsItsLegendSays(t *testing.T) {
	t.Parallel()
	const stored = `{
		"scalars": ["loss", "err"], "progress": {"epoch": 2, "epochs": 3}, "result": {"best_epoch": 1},
		"epochs": [{"epoch": 1, "values": {"loss": 4, "err": 2, "val_err": 3}}],
		"events": [{"text": "early stopping after epoch 2: best in epoch 1 (0.5)"}],
		"confusion": {"epoch": 1}, "predictions": {"epoch": 2, "earlier": [{"epoch": 1}]},
		"settings": {"epochs": 3, "program.steps": "H4sI", "optimizer": "sgd", "optimizer.momentum": 0},
		"layers": [{"name": "model", "kind": "program", "shape": [1], "parameters": 8}],
		"legend": {
			"layers": [{"name": "hidden", "kind": "dense", "shape": [2], "parameters": 8, "frozen": true}],
			"initial_epoch": 10, "metrics": [{"scalar": "err", "name": "error"}], "settings": {"optimizer": "adam"}
		}
	}`
	want := parseRun(t, `{
		"scalars": ["loss", "error"], "progress": {"epoch": 12, "epochs": 13}, "result": {"best_epoch": 11},
		"epochs": [{"epoch": 11, "values": {"loss": 4, "error": 2, "val_error": 3}}],
		"events": [{"text": "early stopping after epoch 12: best in epoch 11 (0.5)"}],
		"confusion": {"epoch": 11}, "predictions": {"epoch": 12, "earlier": [{"epoch": 11}]},
		"settings": {"epochs": 3, "optimizer": "adam"},
		"layers": [{"name": "hidden", "kind": "dense", "shape": [2], "parameters": 8, "frozen": true}]
	}`)
	r := parseRun(t, stored)
	got := r.Shown()
	got.Legend = nil
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(parseRun(t, stored), r); diff != "" {
		t.Errorf("Shown has modified its run:\n%s", diff)
	}
}

func TestWithoutALegendOnlyAJobsOwnMetricsHaveADirection(t *testing.T) {
	t.Parallel()
	loss := legend.Metric{Scalar: "loss", Name: "loss", Better: legend.Lower}
	for run, want := range map[string][]legend.Metric{
		`{"scalars": ["loss", "auc", "perplexity", "own"], "settings": {"loss": "huber"}}`: {
			loss,
			{Scalar: "auc", Name: "auc", Better: legend.Higher},
			{Scalar: "perplexity", Name: "perplexity", Better: legend.Lower},
			{Scalar: "own", Name: "own"},
		},
		`{"scalars": ["loss", "mae", "acc", "accuracy"], "settings": {"loss": "", "program.steps": "H4sI"}}`: {
			loss,
			{Scalar: "mae", Name: "mean_absolute_error"},
			{Scalar: "acc", Name: "acc"},
			{Scalar: "accuracy", Name: "accuracy"},
		},
	} {
		if diff := cmp.Diff(want, parseRun(t, run).Shown().Legend.Metrics); diff != "" {
			t.Errorf("%s (-want +got):\n%s", run, diff)
		}
	}
}
