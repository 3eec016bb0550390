package observe

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
)

// begin is the time 0 of journals in tests.
var begin = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// writeJournal appends lines to DIR/NODE/journal.jsonl. @N in a line stands for the time N milliseconds after begin.
func writeJournal(t *testing.T, dir, node string, lines ...string) {
	t.Helper()
	path := filepath.Join(dir, node)
	if err := os.MkdirAll(path, 0o755); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(path, rundir.JournalName), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, line := range lines {
		if before, after, found := strings.Cut(line, "@"); found {
			var ms int
			if _, err := fmt.Sscanf(after, "%d", &ms); err != nil {
				t.Fatal(line, err)
			}
			at := begin.Add(time.Duration(ms) * time.Millisecond)
			line = before + `"time":"` + at.Format(time.RFC3339Nano) + `"` + strings.TrimLeft(after, "0123456789")
		}
		if _, err := fmt.Fprintln(f, line); err != nil {
			t.Fatal(err)
		}
	}
}

func start(ms int, run string) string { return fmt.Sprintf(`{"t":"start",@%d,"text":"%s"}`, ms, run) }

// update is a step of 8 samples that took at least 4 ms and has its number as its loss.
func update(ms, step, world int) string {
	return fmt.Sprintf(`{"t":"step","kind":"update",@%d,"transition":%d,"step":%d,"world":%d,"samples":8,"ms":4,"loss":%d}`, ms, step, step, world, step)
}

func epochEnd(ms, number, step int, more string) string {
	return fmt.Sprintf(`{"t":"epoch",@%d,"epoch":%d,"step":%d,"samples":80,"learning_rate":0.5%s}`, ms, number, step, more)
}

func open(t *testing.T, dir string) *History {
	t.Helper()
	h, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	h.now = func() time.Time { return h.newest }
	h.changes() // the nodes are alive now
	return h
}

func poll(t *testing.T, h *History) Run {
	t.Helper()
	r, err := h.Poll()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestARunHasWhatAnyNodeRecordedOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	// b is lost, which both other nodes saw, and its last line is cut off. d joins later and reports the epochs before.
	writeJournal(t, dir, "a", start(0, "01"), update(100, 1, 3), update(200, 2, 3),
		epochEnd(210, 1, 2, `,"ms":8,"values":[{"name":"loss","value":2},{"name":"val_loss","value":"NaN"}]`),
		`{"t":"event","kind":"lost",@250,"generation":2,"view":"v2","about":"b","step":2,"text":"b lost"}`, update(300, 3, 2))
	writeJournal(t, dir, "b", start(1, "01"), update(99, 1, 3), `{"t":"step","kind":"up`)
	writeJournal(t, dir, "c", start(2, "01"), update(101, 1, 3), update(199, 2, 3),
		`{"t":"event","kind":"lost",@240,"generation":2,"view":"v2","about":"the ring","step":2,"text":"the ring broke"}`, update(301, 3, 2))
	writeJournal(t, dir, "d", start(280, "01"), epochEnd(400, 1, 2, `,"values":[{"name":"loss","value":2},{"name":"val_loss","value":"NaN"}]`))

	h := open(t, dir)
	r := h.Run()
	if len(r.Epochs) != 1 || r.Epochs[0].At != 0.21 || r.Epochs[0].LR != 0.5 || r.Epochs[0].Values["loss"] != 2 || !math.IsNaN(float64(r.Epochs[0].Values["val_loss"])) {
		t.Errorf("epochs %+v", r.Epochs)
	}
	wantSteps := &Steps{Step: []uint64{1, 2, 3}, At: []float64{0.099, 0.199, 0.3}, Loss: []train.Number{1, 2, 3}}
	wantSteps.World = []int{3, 3, 2}
	wantSteps.Rate = []float64{8 / 0.004, 16 / 0.104, 24 / 0.204} // over the time so far
	if diff := cmp.Diff(wantSteps, r.Steps, cmpopts.EquateApprox(1e-9, 0)); diff != "" {
		t.Errorf("steps: -want +got:\n%s", diff)
	}
	if diff := cmp.Diff([]Event{{ID: "view v2", At: 0.24, Step: 2, Kind: "lost", Node: "b", Text: "b lost"}}, r.Events); diff != "" {
		t.Errorf("events: -want +got:\n%s", diff)
	}
	if !slices.Equal(r.Scalars, []string{"loss"}) || len(r.Nodes) != 4 || r.State != training || h.Torn() != 1 {
		t.Errorf("scalars %v, nodes %v, state %s, %d torn lines", r.Scalars, r.Nodes, r.State, h.Torn())
	}
}

func TestPollReturnsWhatIsNew(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeJournal(t, dir, "a", `{"t":"start",@0,"text":"01","job":"digits","epochs":9,"steps":18}`, update(100, 1, 1))
	h := open(t, dir)
	if r := h.Run(); r.Job != "digits" || r.Progress.Epochs != 9 || r.Progress.Steps != 18 {
		t.Errorf("%s, %+v", r.Job, r.Progress)
	}
	if r := poll(t, h); r.Steps != nil || r.State != "" || r.Progress != nil || r.Nodes != nil {
		t.Errorf("without news: %+v", r)
	}
	writeJournal(t, dir, "a", update(200, 2, 2), epochEnd(210, 1, 2, `,"values":[{"name":"loss","value":2}]`))
	writeJournal(t, dir, "b", start(150, "01"), update(201, 2, 2), update(300, 3, 2))
	r := poll(t, h)
	if r.Steps == nil || !slices.Equal(r.Steps.Step, []uint64{2, 3}) || len(r.Epochs) != 1 || len(r.Nodes) != 2 || r.Progress.Step != 3 {
		t.Errorf("%+v", r)
	}
	writeJournal(t, dir, "a", update(301, 3, 2), `{"t":"step","kind":"finish",@310,"transition":4,"step":3}`, `{"t":"end",@320,"text":"finished","model_sha256":"ab"}`)
	if r := poll(t, h); r.Steps != nil || r.State != finished || r.Result.ModelSHA256 != "ab" || r.Progress.Steps != 3 {
		t.Errorf("at the end: %+v", r)
	}
}

func TestStepsAreThinned(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lines := []string{start(0, "01")}
	for i := 1; i <= 5000; i++ {
		lines = append(lines, update(4*i, i, 1))
	}
	writeJournal(t, dir, "a", lines...)
	h := open(t, dir)
	s := h.Run().Steps
	if n := len(s.Step); n != 1250 || s.Step[0] != 4 || s.Loss[0] != 2.5 || s.Step[n-1] != 5000 || s.Rate[0] != 2000 {
		t.Errorf("%d points, %v ... %v, losses %v ...", n, s.Step[:3], s.Step[n-1], s.Loss[:3])
	}
	writeJournal(t, dir, "a", update(4*5001, 5001, 1))
	if r := poll(t, h); r.Steps != nil {
		t.Errorf("a point is there before its last step: %v", r.Steps)
	}
	writeJournal(t, dir, "a", update(4*5002, 5002, 1), update(4*5003, 5003, 1), update(4*5004, 5004, 1))
	if r := poll(t, h); r.Steps == nil || !slices.Equal(r.Steps.Loss, []train.Number{5002.5}) {
		t.Errorf("new points: %+v", r.Steps)
	}
}

func TestPausesAreNotCounted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	hours := 2 * 3600_000
	writeJournal(t, dir, "a", `{"t":"open",@0}`, start(5, "01"), update(1000, 1, 1), `{"t":"end",@1100}`,
		fmt.Sprintf(`{"t":"open",@%d}`, hours), start(hours+100, "01"), update(hours+500, 2, 1))
	writeJournal(t, dir, "b", start(hours+1500, "01"), update(hours+61500, 3, 2)) // a step takes a minute
	if at := open(t, dir).Run().Steps.At; !slices.Equal(at, []float64{1, 1.6, 62.6}) {
		t.Errorf("steps are done at %v s", at)
	}
}

func TestTheTimesOfStepsAscend(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		a, b []string
		want []float64
	}{
		"a node resumes from an earlier checkpoint": {
			[]string{start(0, "01"), update(100, 3, 1), update(200, 4, 1)},
			[]string{start(500, "01"), update(600, 1, 1), update(700, 2, 1), update(800, 3, 1), update(900, 5, 1)},
			[]float64{0.1, 0.1, 0.1, 0.2, 0.9},
		},
		"the clock of a node that joins is behind": {
			[]string{start(0, "01"), update(100, 1, 1), update(400, 2, 1)},
			[]string{start(50, "01"), update(300, 3, 1), update(500, 4, 1)},
			[]float64{0.1, 0.3, 0.3, 0.5},
		},
	} {
		dir := t.TempDir()
		writeJournal(t, dir, "a", c.a...)
		h := open(t, dir)
		polled := map[uint64]float64{}
		first := h.Run().Steps
		writeJournal(t, dir, "b", c.b...)
		for _, s := range []*Steps{first, poll(t, h).Steps} {
			for i, step := range s.Step {
				polled[step] = s.At[i]
			}
		}
		whole := open(t, dir).Run().Steps
		if !slices.Equal(whole.At, c.want) {
			t.Errorf("%s: steps are done at %v s, want %v", name, whole.At, c.want)
		}
		for i, step := range whole.Step {
			if polled[step] != whole.At[i] {
				t.Errorf("%s: Poll has step %d at %v s, want %v", name, step, polled[step], whole.At[i])
			}
		}
	}
}

func TestStepsThatWereUndoneAreLeftOut(t *testing.T) {
	t.Parallel()
	rollback := `{"t":"event","kind":"recall",@350,"generation":1,"step":1,"text":"back to step 1"}`
	again := strings.Replace(update(400, 2, 1), `"loss":2`, `"loss":20`, 1)
	longer := []string{
		`{"t":"open",@340}`, `{"t":"event","kind":"resume",@350,"run":"01"}`,
		`{"t":"start",@360,"text":"02","transition":1,"step":1}`, again,
	}
	for name, lines := range map[string][]string{"rollback": {rollback, again}, "longer run": longer} {
		dir := t.TempDir()
		writeJournal(t, dir, "a", start(0, "01"), update(100, 1, 1), update(200, 2, 1), update(300, 3, 1), epochEnd(310, 1, 3, `,"ms":5`))
		h := open(t, dir)
		writeJournal(t, dir, "a", lines...)
		followed := poll(t, h)
		for how, r := range map[string]Run{"followed": followed, "opened": open(t, dir).Run()} {
			if r.Steps == nil || !slices.Equal(r.Steps.Loss, []train.Number{1, 20}) || len(r.Epochs) > 0 {
				t.Errorf("%s, %s: %+v, epochs %v", name, how, r.Steps, r.Epochs)
			}
		}
	}
}

func TestARunThatIsExtendedHasANewResult(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	finish := func(ms, version int) string {
		return fmt.Sprintf(`{"t":"step","kind":"finish",@%d,"transition":%d,"step":%d}`, ms, version, version-1)
	}
	writeJournal(t, dir, "a", start(0, "01"), update(100, 1, 1), finish(110, 2), `{"t":"end",@120,"text":"finished","model_sha256":"ab","epoch":1}`)
	h := open(t, dir)
	if r := h.Run(); r.State != finished || *r.Result != (Result{ModelSHA256: "ab", BestEpoch: 1}) {
		t.Errorf("%s, %+v", r.State, r.Result)
	}
	writeJournal(t, dir, "a", `{"t":"open",@340}`, `{"t":"event","kind":"resume",@350,"run":"01"}`, `{"t":"start",@360,"text":"02","transition":1,"step":1}`, update(400, 2, 1))
	if r := poll(t, h); r.State != training || h.Run().Result != nil {
		t.Errorf("%s, %+v", r.State, h.Run().Result)
	}
	writeJournal(t, dir, "a", finish(500, 3))
	if r := poll(t, h); r.State != finished || *r.Result != (Result{}) {
		t.Errorf("%s, %+v", r.State, r.Result)
	}
}

func TestTheResultHasTheAssessment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeJournal(t, dir, "a", start(0, "01"), update(100, 1, 1), `{"t":"step","kind":"finish",@110,"transition":2,"step":1}`,
		`{"t":"assessment",@115,"assessment":{"warnings":["bad"]}}`, `{"t":"end",@120,"text":"finished","model_sha256":"ab"}`)
	if r := open(t, dir).Run().Result; r.ModelSHA256 != "ab" || r.Assessment == nil || len(r.Assessment.Warnings) != 1 {
		t.Errorf("%+v", r)
	}
}

func TestARunWhoseNodesAreSilentHasStopped(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeJournal(t, dir, "a", start(0, "01"), update(1000, 1, 2))
	writeJournal(t, dir, "b", start(0, "01"), update(1000, 1, 2))
	h := open(t, dir)
	roles := func(r Run) (all []string) {
		for _, n := range r.Nodes {
			all = append(all, n.Role)
		}
		return all
	}
	if r := h.Run(); r.State != training || !slices.Equal(roles(r), []string{"worker", "worker"}) {
		t.Errorf("in progress: %s, %v", r.State, r.Nodes)
	}
	writeJournal(t, dir, "a", `{"t":"end",@1500,"text":"left"}`)
	h.now = func() time.Time { return begin.Add(time.Hour) }
	if r := poll(t, h); r.State != stopped || !slices.Equal(roles(r), []string{"leaving", "lost"}) {
		t.Errorf("an hour later: %s, %v", r.State, r.Nodes)
	}
}

func TestOnlyARunCanBeOpened(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, path := range []string{dir, filepath.Join(dir, "nothing")} {
		if _, err := Open(path); !errors.Is(err, fs.ErrNotExist) || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: %v", path, err)
		}
	}
	writeJournal(t, dir, "a", start(0, "01"))
	if h := open(t, filepath.Join(dir, "a")); len(h.Run().Nodes) != 1 {
		t.Error("a node's own directory is no run")
	}
	writeJournal(t, dir, "b", start(0, "02"))
	if _, err := Open(dir); !errors.Is(err, journal.ErrSeveralRuns) {
		t.Errorf("two runs: %v", err)
	}
}

func TestAnEventAtEachStepTakesLittleMemory(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	lines := []string{start(0, "01"), `{"t":"event","kind":"lost",@1,"generation":2,"view":"v2","about":"b","step":0,"text":"b lost"}`}
	const steps = 10 * maxEvents
	for i := 1; i <= steps; i++ {
		lines = append(lines, fmt.Sprintf(`{"t":"event","kind":"skipped",@%d,"view":"v2","step":%d,"text":"the gradient is not finite"}`, i+1, i))
	}
	writeJournal(t, dir, "a", lines...)
	all := open(t, dir).Run().Events
	if n := len(all); n > 2*maxEvents || n < maxEvents/2 || all[0].Kind != "lost" || all[n-1].Step != steps {
		t.Errorf("%d events, from %+v to %+v", n, all[0], all[n-1])
	}
}

func TestNodesHaveTheSpeedOfTheirShareOfTheWork(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	computed := func(ms, step, world, lo, hi int) string {
		return strings.Replace(update(ms, step, world), `"ms":4`, fmt.Sprintf(`"ms":4,"lo":%d,"hi":%d`, lo, hi), 1)
	}
	writeJournal(t, dir, "a", start(0, "01"), computed(10000, 2, 2, 6, 8), computed(10100, 3, 2, 6, 8))
	writeJournal(t, dir, "b", start(0, "01"), computed(10000, 2, 2, 0, 6), computed(10100, 3, 2, 0, 6))
	writeJournal(t, dir, "lost", start(0, "01"), computed(10, 1, 3, 0, 1))
	r := open(t, dir).Run()
	got := []string{}
	for _, n := range r.Nodes {
		got = append(got, fmt.Sprintf("%s %d %v %v", n.Name, n.Rank, n.Share, n.Speed/r.Progress.Rate))
	}
	if want := []string{"a 1 0.25 0.25", "b 0 0.75 0.75", "lost -1 0 0"}; r.Progress.Rate == 0 || !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if n := open(t, filepath.Join(dir, "a")).Run().Nodes[0]; n.Rank != -1 || n.Speed != 0 {
		t.Errorf("without the journals of the others: %+v", n)
	}
}

func TestARunIsAliveWithinAStepOfMinutes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeJournal(t, dir, "a", start(0, "01"), `{"t":"progress",@170000,"activity":{"doing":"training","part":0.9,"seconds_left":259200,"samples_per_second":0.04}}`)
	h := open(t, dir)
	h.now = func() time.Time { return begin.Add(175 * time.Second) }
	if r, want := h.Run(), (Progress{Epoch: 1, At: 170, Left: 259200, Rate: 0.04, Doing: "training", Part: 0.9}); r.State != training || *r.Progress != want {
		t.Errorf("%s, %+v", r.State, r.Progress)
	}
}

func TestOnlyStaleProgressHasAnAge(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	writeJournal(t, dir, "a", start(0, "01"))
	h := open(t, dir)
	for _, c := range []struct{ silence, want time.Duration }{{10 * time.Second, 0}, {time.Hour, time.Hour}} {
		h.now = func() time.Time { return h.newest.Add(c.silence) }
		if got := h.Age(); got != c.want {
			t.Errorf("after %s, the age is %s", c.silence, got)
		}
	}
	writeJournal(t, dir, "a", `{"t":"end",@1500,"text":"left"}`)
	if poll(t, h); h.Age() != 0 {
		t.Errorf("a node that has left has the age %s", h.Age())
	}
}
