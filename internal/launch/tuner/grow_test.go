package tuner

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/tune"
)

const smallGrid = `
data: {synthetic: {samples: 40, features: 2, classes: 2}}
model:
  - dense: {units: {min: 2, max: 4, step: 2}}
  - dense: {units: 2, activation: softmax}
loss: sparse_categorical_crossentropy
optimizer: {sgd: {learning_rate: {choice: [0.01, 0.1]}}}
epochs: 1
tune: {method: grid, trials: 4}
`

// edited returns smallGrid with some texts replaced.
func edited(oldAndNew ...string) string { return strings.NewReplacer(oldAndNew...).Replace(smallGrid) }

// runIn runs a search in this process. It returns the job of each trial, and the trials that it has trained.
func runIn(t *testing.T, dir Dir, text string) (jobs []string, trained []int, err error) {
	t.Helper()
	s, err := tune.Parse("search.yaml", []byte(text))
	check(t, err)
	lock, err := dir.Open(s, []byte(text))
	if err != nil {
		return nil, nil, err
	}
	defer lock.Release()
	_, err = Run(t.Context(), Config{
		Search: s, Dir: dir, Workers: 1, Threads: 1,
		Ended: func(e Ended) { trained = append(trained, e.Result.Trial) },
		Warn:  func(err error) { t.Error(err) },
	})
	check(t, err)
	stored, results, err := locate.LoadSearch(string(dir)) // as other commands see the search
	check(t, err)
	for _, r := range results {
		j, err := stored.Job(r.Values)
		check(t, err)
		jobs = append(jobs, string(j.Canonical()))
	}
	return jobs, trained, nil
}

func copyOf(t *testing.T, dir Dir) Dir {
	t.Helper()
	other := t.TempDir()
	check(t, os.CopyFS(other, os.DirFS(string(dir))))
	return Dir(other)
}

func TestAnEditedSearchKeepsItsTrialsOrIsRejected(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	first := Dir(t.TempDir())
	before, _, err := runIn(t, first, edited())
	check(t, err)
	for _, c := range []struct {
		edit []string
		want int // the number of trials afterwards; 0 if the edit is rejected
	}{
		{[]string{"0.1]", "0.1, 0.3]"}, 6},
		{[]string{"[0.01, 0.1]", "[0.003, 0.1, 1e-2]"}, 6},
		{[]string{"max: 4", "max: 6"}, 6},
		{[]string{"[0.01, 0.1]", "[0.01, 0.3]"}, 0},
		{[]string{"min: 2, max: 4", "min: 4, max: 6"}, 0},
		{[]string{"0.1]", "0.1, 0.3]", "epochs: 1", "epochs: 2"}, 0},
		{[]string{"0.1]", "0.1, 0.3]", "method: grid", "method: grid, objective: loss"}, 0},
	} {
		dir := copyOf(t, first)
		after, trained, err := runIn(t, dir, edited(append(c.edit, "trials: 4", "trials: 9")...))
		if c.want == 0 {
			if !errors.As(err, new(MismatchError)) {
				t.Errorf("%q: the error is %v", c.edit, err)
			}
			after, trained, err = runIn(t, dir, edited())
			if err != nil || trained != nil || !slices.Equal(after, before) {
				t.Errorf("%q: after the edit is undone, %v are trained, with the error %v", c.edit, trained, err)
			}
			continue
		}
		check(t, err)
		distinct := slices.Compact(slices.Sorted(slices.Values(after)))
		keepsAll := slices.Equal(after[:len(before)], before)
		if len(distinct) != c.want || !keepsAll || !slices.Equal(trained, []int{4, 5}) {
			t.Errorf("%q: trained %v, and has the jobs\n%s", c.edit, trained, strings.Join(after, "\n"))
		}
	}
}

func TestAnInterruptedSearchCanGrow(t *testing.T) {
	t.Parallel()
	dir := Dir(t.TempDir())
	before, _, err := runIn(t, dir, edited())
	check(t, err)
	check(t, os.Remove(dir.Trial(1).TrialResult())) // it was running
	check(t, os.RemoveAll(string(dir.Trial(2))))    // another machine was running it
	after, trained, err := runIn(t, dir, edited("[0.01", "[0.003, 0.01", "trials: 4", "trials: 9"))
	check(t, err)
	distinct := slices.Compact(slices.Sorted(slices.Values(after)))
	origin, err := dir.Origin()
	check(t, err)
	if got := origin.NumKept(); got != 3 {
		t.Errorf("%d trials count as kept, want the 3 that had begun here", got)
	}
	keepsBegun := after[1] == before[1] && after[3] == before[3]
	if len(distinct) != 6 || !keepsBegun || !slices.Equal(trained, []int{1, 2, 4, 5}) {
		t.Errorf("trained %v, and has the jobs\n%s", trained, strings.Join(after, "\n"))
	}
}

func TestTheNextCommandCompletesAGrowthThatHasFailed(t *testing.T) {
	t.Parallel()
	dir := Dir(t.TempDir())
	before, _, err := runIn(t, dir, edited())
	check(t, err)
	grown, text := copyOf(t, dir), edited("[0.01", "[0.003, 0.01")
	_, _, err = runIn(t, grown, text)
	check(t, err)
	origin, err := grown.Origin()
	check(t, err)

	// This is the state after one result was rewritten.
	result, err := os.ReadFile(grown.Trial(0).TrialResult())
	check(t, err)
	check(t, files.WriteJSON(rundir.Search(dir).Growth(), Spec{Text: []byte(text), Origin: origin}))
	check(t, os.Remove(dir.Search()))
	check(t, write(dir.Trial(0).TrialResult(), result))

	if after, trained, err := runIn(t, dir, text); err != nil || trained != nil || !slices.Equal(after, before) {
		t.Errorf("trained %v, with the error %v, and has the jobs\n%s", trained, err, strings.Join(after, "\n"))
	}
}

func TestAnOriginOfAnEarlierReleaseKeepsItsLabel(t *testing.T) {
	if got := (Origin{Numerics: 8, Data: "ab"}).label(); got != "{Numerics:8 Data:ab}" {
		t.Errorf("got %s", got)
	}
}
