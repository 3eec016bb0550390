package training

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/bench/internal/harness"
)

// scripted returns a turn of three windows, which a shell script runs in the directory of env.
func scripted(t *testing.T, env *harness.Env, name, script string) entry {
	t.Helper()
	if err := os.WriteFile(env.Path(name), []byte("#!/bin/sh\ncd \"$TMPDIR\"\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	return entry{&Side{Name: name, program: env.Path(name)}, turn{Threads: 1, Windows: 3}}
}

func TestSidesAlternateOnTheirCPUsAndOutliveOneThatFails(t *testing.T) {
	env := &harness.Env{Dir: t.TempDir()}
	const good = `for w in 1 2 3; do kill -STOP $$; printf "${0##*/}$w " >> order; done; echo "{\"rates\": [1, 2, 3], \"busy\": $(nproc)}"`
	reports, err := alternate(t.Context(), env, 1, []entry{
		scripted(t, env, "a", good), scripted(t, env, "bad", "kill -STOP $$; echo out of memory >&2; exit 1"), scripted(t, env, "b", good),
	})
	if err != nil {
		t.Fatal(err)
	}
	if order, err := os.ReadFile(env.Path("order")); err != nil || string(order) != "a1 b1 a2 b2 a3 b3 " {
		t.Errorf("the windows were %q (%v)", order, err)
	}
	if r := reports[2]; r.err != nil || r.Busy != 1 || !slices.Equal(r.Rates, []float64{1, 2, 3}) {
		t.Errorf("got %+v, want three rates on one CPU", r)
	}
	if err := reports[1].err; err == nil || !strings.Contains(err.Error(), "out of memory") {
		t.Errorf("got %v, want the last words of the side that failed", err)
	}
}

func TestTheRatioIsThatToTheFastestOtherFramework(t *testing.T) {
	got := Result{{Title: Title{"ResNet", 32, 2}, Sides: []*Side{
		{Name: "dlnode", Rates: []float64{50, 40}, Ratios: []float64{1, 1}},
		{Name: "torch", Python: "python", Rates: []float64{40, 50}, Ratios: []float64{1.3, 0.8}},
		{Name: "compiled", Python: "python", Failure: "no compiler"},
		{Name: "jax", Python: "python", Rates: []float64{20}, Ratios: []float64{2}},
		{Name: "train.Fit", Rates: []float64{150}, Ratios: []float64{0.3}},
		{Name: int8Side, Rates: []float64{100, 80}, Ratios: []float64{0.5, 0.5}},
	}}}.Speed().String()
	const want = `Samples per second:

| net | batch | threads | dlnode | torch | compiled | jax | train.Fit | dlnode int8 | ratio | ratio int8 |
|---|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|
| ResNet | 32 | 2 | 45.0 | 45.0 | – | 20.0 | 150 | 90.0 | **1.05** | **2.10** |

ResNet, batch 32, 2 threads: no compiler

`
	if got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
