package metrics

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/dlnode/dlnode/train"
)

var update = flag.Bool("update", false, "write the golden files")

// status is that of node-1, which trains with node-2.
func status() *train.Status {
	return &train.Status{
		Ready: train.Ready{Node: "node-1", Trajectory: "399f7c72e80713ae"},
		Job:   "cats \"and\" dogs", State: "training",
		Device: &train.Device{Name: "cuda:0 (NVIDIA H200)", UsedBytes: 3 << 30, TotalBytes: 140 << 30},
		Progress: train.Progress{
			Age:  20,
			Node: "node-1", World: 2, Step: 1107, Steps: 2110, Epoch: 3, Epochs: 5, Samples: 212544,
			Values: []train.Value{{Name: "loss", Value: 0.1582}, {Name: "val_loss", Value: 0.1273}},
		},
		Rate: 8230, LR: 0.001,
		Members: []train.MemberStatus{{Node: "node-2", Speed: 5000}, {Node: "node-1", Speed: 3230, Self: true}},
		Totals: train.PhaseTotals{Steps: 1100, Copies: 11, PhaseMillis: train.PhaseMillis{
			Data: 154, Compute: 2695, Reduce: 6732, Update: 363, Stall: 6,
		}},
		Counters: train.Counters{
			Steps: 1109, Views: 2, Lost: 1, Repeats: 3, Interrupted: 1, Checkpoints: 11, SaveErrors: 4,
			BytesIn: 904_100_000, BytesOut: 904_200_000, NodesLost: 1, NodesLeft: 2, NodesJoined: 5,
		},
		SavedAt: time.UnixMilli(1_766_570_400_250), CopyError: "access denied",
	}
}

func yes() bool { return true }
func no() bool  { return false }

// scrape returns the lines of /metrics about dlnode.
func scrape(t *testing.T, cfg Config) string {
	t.Helper()
	w := httptest.NewRecorder()
	NewHandler(cfg).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if w.Code != http.StatusOK {
		t.Fatalf("%d: %s", w.Code, w.Body)
	}
	if problems, err := promlint.New(strings.NewReader(w.Body.String())).Lint(); err != nil || len(problems) > 0 {
		t.Error(problems, err)
	}
	var ours strings.Builder
	for line := range strings.Lines(w.Body.String()) {
		if strings.Contains(line, "dlnode_") {
			ours.WriteString(line)
		}
	}
	return ours.String()
}

func TestMetrics(t *testing.T) {
	for name, cfg := range map[string]Config{
		"training": {Status: of(status(), nil), Live: yes, Ready: yes, Version: "v1.2.3", Kernels: "AVX-512"},
		"loading":  {Status: of(nil, nil), Live: yes, Ready: no},
		"starting": {Status: of(&train.Status{State: "starting", Job: "mnist", Progress: train.Progress{Node: "a"}}, nil)},
	} {
		t.Run(name, func(t *testing.T) {
			got, file := scrape(t, cfg), "testdata/"+name+".txt"
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func of(s *train.Status, err error) func(context.Context) (*train.Status, error) {
	return func(context.Context) (*train.Status, error) { return s, err }
}

func TestAnErrorOfTheNodeLeavesTheMetricsOfTheProcess(t *testing.T) {
	var log strings.Builder
	got := scrape(t, Config{
		Status: of(nil, errors.New("no answer")), Live: no, Log: slog.New(slog.NewTextHandler(&log, nil)),
	})
	if !strings.Contains(got, "dlnode_node_live{node_name=\"\",run=\"\"} 0\n") || strings.Contains(got, "dlnode_node_state{") {
		t.Error(got)
	}
	if !strings.Contains(log.String(), "no answer") {
		t.Errorf("the log does not say why: %s", log.String())
	}
}

func BenchmarkScrape(b *testing.B) {
	h := NewHandler(Config{Status: of(status(), nil), Live: yes, Ready: yes})
	r := httptest.NewRequest(http.MethodGet, "/metrics", nil)
	r.Header.Set("Accept-Encoding", "gzip")
	for b.Loop() {
		h.ServeHTTP(httptest.NewRecorder(), r)
	}
}

func TestLabelsMayHaveAnyBytes(t *testing.T) {
	s := status()
	s.Job, s.Progress.Node, s.Progress.Values[0].Name = "caf\xe9", "n\xff", "\xc3"
	got := scrape(t, Config{Status: of(s, nil), Live: yes})
	if !strings.Contains(got, "dlnode_node_live{node_name=\"n\uFFFD\",run=\"caf\uFFFD-399f7c72\"} 1\n") {
		t.Error(got)
	}
}
