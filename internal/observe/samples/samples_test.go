package samples

import (
	"bytes"
	"context"
	"image"
	"image/color"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

func TestSamplesAreSpreadOverTheClasses(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sizes []int // of the classes
		n     int
		want  []int // samples of each class
	}{
		{[]int{100, 100}, 4, []int{2, 2}},
		{[]int{1, 1000, 2}, 8, []int{1, 5, 2}},
		{[]int{5, 5, 5, 5, 5, 5}, 3, []int{0, 1, 0, 1, 0, 1}},
		{[]int{1, 2}, 9, []int{1, 2}},
	} {
		var all []candidate
		for class, size := range c.sizes {
			for range size {
				all = append(all, candidate{index: len(all), class: class})
			}
		}
		class := make([]int, len(all))
		for _, a := range all {
			class[a.index] = a.class
		}
		rand.New(rand.NewPCG(1, 2)).Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		got, chosen := make([]int, len(c.sizes)), choose(all, c.n)
		for _, i := range chosen {
			got[class[i]]++
		}
		if slices.Sort(chosen); !slices.Equal(got, c.want) || len(slices.Compact(chosen)) != min(c.n, len(all)) {
			t.Errorf("%d of classes with %v samples: got %v, want %v; indices %v", c.n, c.sizes, got, c.want, chosen)
		}
	}
}

func TestNoPeriodOfTheDataShows(t *testing.T) {
	t.Parallel()
	const all, n = 6000, 1000
	for period := 2; period <= 12; period++ {
		got := make([]int, period)
		for _, i := range scatter(all, n) {
			got[i%period]++
		}
		if least := slices.Min(got); least < n/period*3/4 {
			t.Errorf("of each %d samples, the counted ones are at the places %v", period, got)
		}
	}
	if every := scatter(n, n); !slices.Equal(every, spread(n, n)) || every[n-1] != n-1 {
		t.Error("some samples are counted twice, although all are wanted")
	}
}

func TestRegressionTargetsAreSpread(t *testing.T) {
	t.Parallel()
	var all []candidate
	for i := range 100 {
		all = append(all, candidate{index: i, class: -1, y: []float32{float32(i * 37 % 100)}})
	}
	var values []int
	for _, i := range choose(all, 4) {
		values = append(values, i*37%100)
	}
	if want := []int{12, 37, 62, 87}; !slices.Equal(values, want) {
		t.Errorf("got %v, want %v", values, want)
	}
}

const small = `
data: {synthetic: {samples: 80, test_samples: 1, features: 12, classes: 3}}
model: [{dense: {units: 3, activation: softmax}}]
loss: sparse_categorical_crossentropy
validation: {split: 0.5}
`

// A job need not name the metric: where all samples are counted, the matrix is the same.
func TestTheMatrixIsThatOfTheMetric(t *testing.T) {
	t.Parallel()
	counted := record(t, t.TempDir(), taskOf(t, "", small+settings))
	evaluated := record(t, t.TempDir(), taskOf(t, "", small+settings+"metrics: [confusion_matrix]\n"))
	evaluated.Confusion.Part = observe.Validation
	if diff := cmp.Diff(evaluated, counted); diff != "" || counted.Confusion.Epoch != 2 {
		t.Errorf("-evaluated +counted:\n%s", diff)
	}
}

func TestNoMatrixTakesLong(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		all        int
		operations int64
		want       int
	}{
		{6000, 200_000, 1000}, {30, 200_000, 30}, {400, 300_000_000, 333}, {30, 3_000_000_000, 30}, {50_000, 8_000_000_000, 0},
	} {
		if got := countedOf(c.all, c.operations); got != c.want {
			t.Errorf("%d samples with %d operations each: %d are counted, want %d", c.all, c.operations, got, c.want)
		}
	}
}

// Training has the processor most of the time, also if epochs are short. The last one is shown in any case.
func TestShortEpochsAreNotAllShown(t *testing.T) {
	t.Parallel()
	task := taskOf(t, "", small+strings.Replace(settings, "epochs: 2", "epochs: 9", 1))
	r := New(t.TempDir(), (&testlog.Text{}).Logger())
	r.predictions.rest = 1_000_000
	if _, err := train.FitStates(t.Context(), task, 1, r.Watch(t.Context())); err != nil {
		t.Fatal(err)
	}
	if p := r.Results().Samples; p.Epoch != 9 || len(p.Earlier) != 1 || p.Earlier[0].Epoch != 1 {
		t.Errorf("epoch %d and the earlier ones %v, want 9 and 1", p.Epoch, p.Earlier)
	}
}

func TestANewProcessResumes(t *testing.T) {
	t.Parallel()
	task := taskOf(t, "", small+strings.Replace(settings, "epochs: 2", "epochs: 5", 1))
	dir := t.TempDir()
	whole := record(t, dir, task)
	if read, err := NewFiles(dir).Read(); err != nil || cmp.Diff(whole, read) != "" {
		t.Errorf("the file differs: %v\n%s", err, cmp.Diff(whole, read))
	}
	before := whole.before(3)
	if before.Samples.Epoch != 2 || len(before.Samples.Earlier) != 1 || before.Confusion != nil {
		t.Fatalf("before epoch 3: %+v", before)
	}
	if err := files.WriteJSON(filepath.Join(dir, FileName), before); err != nil {
		t.Fatal(err)
	}
	if again := record(t, dir, task); cmp.Diff(whole, again) != "" { // epoch 1 replaces all
		t.Error(cmp.Diff(whole, again))
	}
}

// of returns predictions of some epochs. The model gets surer.
func of(epochs ...int) Results {
	var all []observe.Predictions
	for _, e := range epochs {
		s := observe.Prediction{Sample: "7", Text: "seven", Label: "7", Output: []observe.Choice{{Class: "7", Value: 1 - 1/(1+rounded(float32(e)))}}}
		all = append(all, observe.Predictions{Epoch: e, Samples: []observe.Prediction{s}})
	}
	return Results{Samples: together(all, 0), Confusion: &observe.Confusion{Epoch: epochs[len(epochs)-1], Counts: [][]uint64{{1}}}}
}

func TestNodesFillTheGapsOfOthers(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, r := range map[string]Results{"a": of(1, 2, 5), "b": of(2, 3, 4)} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := files.WriteJSON(filepath.Join(dir, name, FileName), r); err != nil {
			t.Fatal(err)
		}
	}
	f := NewFiles(dir)
	if got, err := f.Read(); err != nil || cmp.Diff(of(1, 2, 3, 4, 5), got) != "" {
		t.Errorf("%v\n%s", err, cmp.Diff(of(1, 2, 3, 4, 5), got))
	}
	if err := files.WriteJSON(filepath.Join(dir, "b", FileName), of(2, 3, 4, 6)); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "a", FileName), []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := f.Read(); err == nil || !strings.Contains(err.Error(), filepath.Join(dir, "a", FileName)) || cmp.Diff(of(2, 3, 4, 6), got) != "" {
		t.Errorf("with a corrupt file: %v\n%s", err, cmp.Diff(of(2, 3, 4, 6), got))
	}
}

func TestANodeThatJoinsLateGetsTheEarlierEpochs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	r := New(dir, (&testlog.Text{}).Logger())
	old := observe.Run{Epochs: []observe.Epoch{{Number: 3}}}
	of(1, 2, 3).AddTo(&old)
	r.add(4, of(4))
	r.Inherit(old)
	r.Close()
	if got, err := files.ReadJSON[Results](filepath.Join(dir, FileName)); err != nil || cmp.Diff(of(1, 2, 3, 4), got) != "" {
		t.Errorf("%v\n%s", err, cmp.Diff(of(1, 2, 3, 4), got))
	}
}

func TestLongRunsKeepSomeEpochs(t *testing.T) {
	t.Parallel()
	all := of(1)
	for e := 2; e <= 1000; e++ {
		all = all.before(e).join(of(e))
	}
	var got []int
	for _, p := range all.Samples.Earlier {
		got = append(got, p.Epoch)
	}
	if len(got) != 63 || !slices.Equal(got[:3], []int{1, 16, 32}) || all.Samples.Epoch != 1000 {
		t.Errorf("of 1000 epochs are left %v and %d", got, all.Samples.Epoch)
	}
}

func TestACorruptFileIsReportedAndReplaced(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, FileName)
	if err := os.WriteFile(path, []byte(`{"predictions":{"epo`), 0o644); err != nil {
		t.Fatal(err)
	}
	log := &testlog.Text{}
	r := New(dir, log.Logger())
	if !strings.Contains(log.String(), path) {
		t.Errorf("the log is missing the file: %s", log)
	}
	r.add(1, of(1))
	r.Close()
	if got, err := files.ReadJSON[Results](path); err != nil || cmp.Diff(of(1), got) != "" {
		t.Errorf("%v\n%s", err, cmp.Diff(of(1), got))
	}
}

func TestATimeoutIsReportedAndACancellationIsNot(t *testing.T) {
	t.Parallel()
	log := &testlog.Text{}
	r := New(t.TempDir(), log.Logger())
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	r.warnUnless(canceled, canceled.Err())
	late, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	r.warnUnless(late, late.Err())
	if got := log.String(); strings.Contains(got, "canceled") || !strings.Contains(got, "more than 60 s") {
		t.Errorf("got the log %q, want only the timeout", got)
	}
}

func TestARunShowsItsOwnEpochsOnly(t *testing.T) {
	t.Parallel()
	run := observe.Run{Epochs: []observe.Epoch{{Number: 1}, {Number: 2}}}
	of(1, 2, 3).AddTo(&run) // undone, or of a run that was there before
	if run.Samples != nil || run.Confused != nil {
		t.Errorf("a run of 2 epochs has predictions of epoch 3: %+v", run)
	}
	of(1, 2).AddTo(&run)
	if run.Samples == nil || run.Confused == nil {
		t.Errorf("a run is missing its predictions: %+v", run)
	}
}

func TestImagesAreSmall(t *testing.T) {
	t.Parallel()
	noise := rand.New(rand.NewPCG(3, 4))
	for _, shape := range [][]int{{28, 28}, {1, 5000}, {64, 64, 1}, {300, 200, 3}, {1000, 7, 3}, {1, 1, 1}} {
		n := 1
		for _, d := range shape {
			n *= d
		}
		x := make([]float32, n)
		for i := range x {
			x[i] = noise.Float32()*300 - 20
		}
		if url := encode(draw(shape, x)); len(url) > 3000 || !strings.HasPrefix(url, "data:image/") {
			t.Errorf("an image of %v has %d bytes: %.40s", shape, len(url), url)
		}
	}
}

func TestSequencesAreDrawn(t *testing.T) {
	t.Parallel()
	for _, steps := range []int{shortest, 1000} {
		x := make([]float32, 2*steps) // one value rises from -3 to 5, the other one falls
		for i := range steps {
			x[2*i] = -3 + 8*float32(i)/float32(steps-1)
			x[2*i+1] = -x[2*i] + 2
		}
		img := curves(x, steps)
		for at, want := range map[image.Point]color.Color{
			{X: 0, Y: pixels - 1}: lines[0], {X: pixels - 1, Y: 0}: lines[0], {X: 0, Y: 0}: lines[1], {X: pixels / 2, Y: 0}: color.NRGBA{A: 255},
		} {
			if got := img.At(at.X, at.Y); got != want {
				t.Errorf("%d steps: %v is %v, want %v", steps, at, got, want)
			}
		}
	}
	if url := encode(curves(make([]float32, 30), 30)); !strings.HasPrefix(url, "data:image/png") {
		t.Errorf("a constant becomes %s", url)
	}
}

func TestTextsOfUsersStayInTheirLine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		" a\r\n\tb\x00 ":           "a b",
		"\u202eabc\u202c":          "abc",
		"caf\xe9":                  "caf\ufffd",
		"🙂🙂🙂🙂🙂🙂🙂🙂🙂":                "🙂🙂🙂🙂🙂🙂…",
		"<b>":                      "<b>",
		strings.Repeat(" ", 1<<20): "",
	} {
		if got := short(text, 6); got != want {
			t.Errorf("%.20q becomes %q, want %q", text, got, want)
		}
	}
}

// The files of a run are the same on all nodes, and no larger than a page can load at once.
func TestFilesAreSmallAndTheSame(t *testing.T) {
	t.Parallel()
	task := taskOf(t, "", small+settings)
	var texts [][]byte
	for range 2 {
		dir := t.TempDir()
		record(t, dir, task)
		text, err := os.ReadFile(filepath.Join(dir, FileName))
		if err != nil {
			t.Fatal(err)
		}
		texts = append(texts, text)
	}
	if !bytes.Equal(texts[0], texts[1]) || len(texts[0]) > 10_000 {
		t.Errorf("%d and %d bytes", len(texts[0]), len(texts[1]))
	}
}

// Early stopping takes back the model of the best epoch. Its predictions are there, also if no other ones of that time are.
func TestTheModelOfTheBestEpochIsShown(t *testing.T) {
	t.Parallel()
	j, data, test, err := testjobs.Stopping()
	if err != nil {
		t.Fatal(err)
	}
	j.EarlyStopping.MinDelta = 0.1
	task, err := train.NewTask(j, data, test)
	if err != nil {
		t.Fatal(err)
	}
	r := New(t.TempDir(), nil)
	r.predictions.next = time.Now().Add(time.Hour) // only what the end needs
	fitted, err := train.FitStates(t.Context(), task, 1, r.Watch(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	last := len(fitted.History)
	got := r.Results()
	var epochs []int
	for _, p := range got.Samples.Earlier {
		epochs = append(epochs, p.Epoch)
	}
	if last == j.Epochs || got.Samples.Epoch != last || got.Restored == 0 || !slices.Equal(epochs, []int{got.Restored}) {
		t.Fatalf("after epoch %d of %d: predictions of %v and %d, best epoch %d", last, j.Epochs, epochs, got.Samples.Epoch, got.Restored)
	}
	if cmp.Equal(got.Samples.Earlier[0].Samples[0].Output, got.Samples.Samples[0].Output) {
		t.Error("the best epoch has the predictions of the last one")
	}
	for state, want := range map[string]int{"training": last, "finished": got.Restored} {
		run := observe.Run{State: state, Epochs: []observe.Epoch{{Number: last}}}
		if got.AddTo(&run); run.Confused.Epoch != want {
			t.Errorf("a %s run has the confusion matrix of epoch %d, want %d", state, run.Confused.Epoch, want)
		}
	}
}
