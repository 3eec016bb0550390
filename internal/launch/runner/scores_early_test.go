package runner

import (
	"context"
	"errors"
	"runtime"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

func TestScoresThatBeginBeforeTheHashAreTheSame(t *testing.T) {
	j, err := job.Parse("job.yaml", []byte(smallJob))
	check(t, err)
	o := Options{Mode: Solo, Name: "host", Dir: t.TempDir(), NoCurves: true}
	r, err := Run(t.Context(), Request{Options: o, Job: j}, newRecorder())
	check(t, err)
	defer r.Close(t.Context())
	want, err := r.obtainScores(t.Context(), ScoreOptions{})
	check(t, err)

	unhashed := r
	unhashed.ModelSHA256 = ""
	failing := run.Loader{Find: func(string) (*locate.Checkpoints, error) { return nil, errors.New("no run") }}
	for name, c := range map[string]struct {
		early, late run.Loader
		attempts    int
	}{
		"the early work is used":      {late: failing, attempts: 1},
		"a failed attempt is retried": {early: failing, attempts: 2},
	} {
		r.early = startEarlyScores(unhashed, c.early)
		attempts := 0
		late := ScoreOptions{Computing: func(int) { attempts++ }}
		late.Loader = c.late
		got, err := r.obtainScores(t.Context(), late)
		if diff := cmp.Diff(want, got); err != nil || diff != "" || attempts != c.attempts {
			t.Errorf("%s: %d attempts, error %v\n%s", name, attempts, err, diff)
		}
	}
}

// The default number of threads follows GOMAXPROCS, so a process that serves many runs would gain one with each.
func TestScoresThatOutlastTheNodeRestoreGOMAXPROCS(t *testing.T) {
	const usual = 2
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(usual))
	r := newNode(Request{}, newRecorder()).result
	runtime.GOMAXPROCS(usual + 1) // as ReserveProc does
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	endNode := func(int) {
		runtime.GOMAXPROCS(usual)
		cancel() // there is no model to score
	}
	if _, err := r.computeScores(ctx, ScoreOptions{Computing: endNode}); !errors.Is(err, context.Canceled) {
		t.Fatalf("the error is %v", err)
	}
	if got := runtime.GOMAXPROCS(0); got != usual {
		t.Errorf("GOMAXPROCS is %d, want %d", got, usual)
	}
}
