package evaluate

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// signRun returns a classifier that predicts "plus" for each positive x, with a confidence that grows with x. The labels of the data agree,
// except in the rows with x = 3, 8 and -5.
func signRun(t *testing.T) (Request, string) {
	dir := t.TempDir()
	rows := "x,sign\n"
	for x := -10; x <= 10; x++ {
		sign := "minus"
		if (x > 0) != slices.Contains([]int{3, 8, -5}, x) {
			sign = "plus"
		}
		if x != 0 {
			rows += fmt.Sprintf("%d.0,%s\n", x, sign)
		}
	}
	path := filepath.Join(dir, "signs.csv")
	must(t, os.WriteFile(path, []byte(rows), 0o644))
	j, err := job.Parse("job.yaml", []byte("data: {csv: {path: '"+path+"', target: sign}}\nmodel: [dense: {units: 1, activation: sigmoid}]\nloss: binary_crossentropy"))
	must(t, err)
	l := run.Loader{Env: dataset.Env{CacheDir: dir}}
	task, err := l.Task(t.Context(), j, nil)
	must(t, err)
	defer dataset.Close(task.Train)
	snap := step.Snapshot(task, task.Start())
	snap.Model[0].Data, snap.Model[1].Data = []float32{1}, []float32{0}
	return Request{Model: &run.Run{Snapshot: snap}, Loader: l, Data: Data{Path: path}}, path
}

func TestARequestComputesWhatItAsksForInTwoPasses(t *testing.T) {
	t.Parallel()
	const samples = 20
	for _, c := range []struct {
		about      string
		req        Request
		passes     int
		scored     int
		worstLines string
	}{
		{"nothing", Request{}, 0, 0, ""},
		{"metrics", Request{Metrics: true}, 1, 0, ""},
		{"metrics, and the usual scores of two classes", Request{Metrics: true, Scores: UsualScores}, 2, samples, ""},
		{"scores", Request{Scores: AllScores}, 1, samples, ""},
		{"answers", Request{Scores: UsualScores, Answers: true}, 1, samples, ""},
		{"mistakes", Request{Metrics: true, Worst: 2}, 2, 0, "19 7"},
		{"mistakes and scores", Request{Metrics: true, Scores: AllScores, Worst: 5}, 2, samples, "19 7 14"},
		{"mistakes among all, and scores of some", Request{Metrics: true, Scores: AllScores, Records: 4, Worst: 5}, 2, 4, "19 7 14"},
	} {
		t.Run(c.about, func(t *testing.T) {
			t.Parallel()
			base, _ := signRun(t)
			req, computed := c.req, int64(0)
			req.Model, req.Loader, req.Data = base.Model, base.Loader, base.Data
			var last dataset.Progress
			req.Progress = func(p Progress) {
				if p.Done == p.Total && p.Progress != last {
					computed += p.Total
				}
				last = p.Progress
			}
			r, err := Run(t.Context(), req)
			must(t, err)
			var lines []string
			for _, m := range r.Worst {
				lines = append(lines, m.Source[strings.LastIndex(m.Source, ":")+1:])
			}
			if got := strings.Join(lines, " "); got != c.worstLines || computed != int64(c.passes*samples) {
				t.Errorf("computed %d samples, and the worst are in the lines %q; want %d passes and %q", computed, got, c.passes, c.worstLines)
			}
			if (r.Card == nil) != (c.scored == 0) || r.Card != nil && r.Card.Records != c.scored {
				t.Errorf("the card is %+v, want %d records", r.Card, c.scored)
			}
			if got := r.Scores["accuracy"]; c.scored == samples && got != 0.85 {
				t.Errorf("the accuracy is %v, want 17 of 20", got)
			}
		})
	}
}

func TestInvalidRequests(t *testing.T) {
	t.Parallel()
	req, path := signRun(t)
	for want, data := range map[string]Data{
		"has no data of its own":  {},
		"has no validation split": {Path: path, Split: "validation"},
	} {
		req.Data = data
		if _, err := Run(t.Context(), req); !errors.As(err, new(*run.ConfigError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
