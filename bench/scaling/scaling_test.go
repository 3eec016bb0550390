package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/allreduce"
)

func TestNoAllReduceIsFasterThanItsLatencyAndBytes(t *testing.T) {
	const world, params = 8, 100_000
	for _, n := range Networks[:3] {
		for _, a := range allreduce.Algorithms(world, nil) {
			s := simulate(n, world, params, 1, nil)
			work, _ := allreduce.WorkOf(a, params, world, nil, allreduce.DefaultSegmentBytes)
			least := max(float64(work.Hops)*n.Near.Latency, 12*params*(world-1)/world/n.Near.Rate)
			if got := s.run(a, params); got < least || got > 100*least {
				t.Errorf("%s, %v: %v s, at least %v expected", n.Name, a, got, least)
			}
		}
	}
}

// Each schedule is kept because dlnode chooses it somewhere, and it is much faster than the others there.
func TestEveryScheduleIsWorthIt(t *testing.T) {
	for _, c := range []struct {
		want    allreduce.Algorithm
		network int
		world   int
		params  int
	}{
		{allreduce.Exchange, 2, 8, 1000},
		{allreduce.Direct, 2, 8, 100_000},
		{allreduce.Binomial, 2, 32, 100_000},
		{allreduce.TwoLevel, 3, 8, 100_000},
		{allreduce.TwoLevel, 3, 32, 100_000},
	} {
		s := simulate(Networks[c.network], c.world, c.params, 0.5, nil)
		if got := s.chosen(); got != c.want {
			t.Errorf("%+v: %v is chosen", c, got)
		}
		others := slices.DeleteFunc(allreduce.Algorithms(c.world, s.zones), func(a allreduce.Algorithm) bool { return a == c.want })
		took := s.run(c.want, c.params)
		for _, a := range others {
			if other := s.run(a, c.params); took > 0.8*other {
				t.Errorf("%+v: %s, and %s with %v", c, span(took), span(other), a)
			}
		}
	}
}

func TestCheckComparesMeasurements(t *testing.T) {
	write := func(text string) string {
		path := filepath.Join(t.TempDir(), "measured.json")
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		return path
	}
	var out bytes.Buffer
	err := run(&out, write(`{"rows":[{"kind":"bare","world":2,"bytes":4096,"mean_us":60,"sent_bytes":8192}]}`), 2)
	if err != nil || !strings.Contains(out.String(), "| loopback | 2 | 4 KiB | exchange |") {
		t.Errorf("%v: %s", err, &out)
	}
	for text, want := range map[string]string{
		"":            "unexpected end",
		`{"rows":[]}`: "has no rows of kind bare",
		`{"rows":[{"kind":"bare","world":1,"bytes":4,"mean_us":1,"sent_bytes":4}]}`: "row 1: 1 ranks",
	} {
		if err := run(&out, write(text), 2); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
