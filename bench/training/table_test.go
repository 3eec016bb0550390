package main

import (
	"errors"
	"strings"
	"testing"
)

func TestTablesTellWhatIsMissing(t *testing.T) {
	r := &row{
		net: named("resnet18"), turn: turn{Batch: 32, Threads: 2, Micro: 16},
		ours: &side{name: "dlnode", rates: []float64{50, 40}, busy: []float64{2, 2}, firsts: []float64{1, 1}},
		peers: []*side{
			{name: "torch 2", rates: []float64{40, 50}, busy: []float64{2, 2}, firsts: []float64{3, 3}},
			{name: "python compiled", compile: true, missing: errors.New("no compiler")},
			{name: "jax", missing: errNoNet},
		},
		ratios: [][]float64{{1.25, 0.8}, nil, nil},
		work:   work{flops: 1e9}, bound: 0.32, spent: [parts]float64{products: 0.9, waiting: 0.1},
	}
	var b strings.Builder
	(&config{rounds: 2, seconds: 2, peak: 100}).print(&b, []*row{r}, "a processor")
	for _, want := range []string{
		"| net | batch | threads | microbatch | dlnode | torch 2 | python compiled | jax | ratio |",
		"| 45.0 | 45.0 | – | – | **1.02** | 0.80–1.25 |",
		"* ResNet-18, 32×32, batch 32, 2 threads: no compiler\n",
		"| 711 | 90 % | 0 % | 0 % | 0 % | 0 % | 0 % | 10 % | 0 % | 1 | 320 | **45 %** |",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is missing in\n%s", want, b.String())
		}
	}
}

func TestAProgramHasALineWithAllRows(t *testing.T) {
	one := func(threads int) *row {
		return &row{
			net: named("mlp"), turn: turn{Batch: 32, Threads: threads},
			ours:  &side{name: "dlnode", rates: []float64{1000 * float64(threads)}, firsts: []float64{0.25}, peak: 2e8},
			peers: []*side{{name: "jax 1", script: jaxScript, rates: []float64{500}, firsts: []float64{2, 4}, peak: 5e8}},
		}
	}
	var b strings.Builder
	printPrograms(&b, []*row{one(1), one(2)}, map[string]int64{"": 4e7, jaxScript: 6e8}, "today")
	for _, want := range []string{
		"| dlnode | 1000 | 2000 | 200 MB | 0.25 s | 40 MB |\n",
		"| jax 1 | 500 | 500 | 500 MB | 3 s | 600 MB |\n",
	} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is missing in\n%s", want, b.String())
		}
	}
}

func TestAFailedProcessIsReportedByItsException(t *testing.T) {
	for text, want := range map[string]string{
		"Traceback (most recent call last):\n  File \"x\", line 1\ntorch._inductor.exc.InductorError: no compiler\n\nSet TORCH_LOGS for more\n": "torch._inductor.exc.InductorError: no compiler",
		"ValueError: one\n\nThe above exception was the cause of:\n\nTypeError: two\n":                                                          "TypeError: two",
		"training: no net is called \"x\"\n": "training: no net is called \"x\"",
	} {
		if got := reason(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
