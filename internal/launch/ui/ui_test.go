package ui

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/dlnode/dlnode/train/report"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func sample() Progress {
	return Progress{
		Epoch: 2, Epochs: 5, Step: 812, Steps: 2110, Rate: 18324, Left: 65 * time.Second, World: 3,
		Values: []report.Value{{Name: "loss", Value: 0.23412}, {Name: "val_loss", Value: 0.2011}, {Name: "val_accuracy", Value: 0.94321}},
	}
}

func TestTheLineFitsItsWidthAndKeepsTheMostImportantParts(t *testing.T) {
	for _, c := range []struct {
		width int
		want  string
	}{
		{200, "epoch 2/5  ━━━━━━━━━━━━━━━─────────────────────────   812/2110  loss 0.2341  val_loss 0.2011  val_accuracy 0.9432  18.3k samples/s  3 nodes  ETA 1m05s"},
		{120, "epoch 2/5  ━━━╸──────   812/2110  loss 0.2341  val_loss 0.2011  val_accuracy 0.9432  18.3k samples/s  3 nodes  ETA 1m05s"},
		{100, "epoch 2/5  ━━━━───────   812/2110  loss 0.2341  val_loss 0.2011  18.3k samples/s  3 nodes  ETA 1m05s"},
		{80, "epoch 2/5  ━━━─────   812/2110  loss 0.2341  18.3k samples/s  3 nodes  ETA 1m05s"},
		{60, "epoch 2/5  ━━━━━─────────   812/2110  loss 0.2341  ETA 1m05s"},
		{40, "epoch 2/5   812/2110  loss 0.2341"},
		{20, "epoch 2/5   812/2110"},
		{9, "epoch 2/5"},
		{5, ""},
		{0, ""},
		{-1, ""},
	} {
		got := Line(sample(), c.width, false)
		if got != c.want {
			t.Errorf("width %d:\ngot  %q\nwant %q", c.width, got, c.want)
		}
	}
}

func TestTheLineShowsOnlyWhatIsKnown(t *testing.T) {
	for _, c := range []struct {
		p    Progress
		want string
	}{
		{Progress{}, "starting"},
		{Progress{Note: "waiting for 2 more nodes", World: 1}, "starting  waiting for 2 more nodes  1 node"},
		{Progress{Epoch: 1, Epochs: 1, Step: 5, Steps: 10}, "epoch 1/1  ====================....................   5/10"},
	} {
		if got := Line(c.p, 80, true); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestTheLineNeverExceedsItsWidth(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := Progress{
			Epoch: rapid.Int().Draw(t, "epoch"), Epochs: rapid.Int().Draw(t, "epochs"),
			Step: rapid.Uint64().Draw(t, "step"), Steps: rapid.Uint64().Draw(t, "steps"),
			World: rapid.Int().Draw(t, "world"), Note: rapid.StringMatching(`[a-z ]{0,30}`).Draw(t, "note"),
		}
		for range rapid.IntRange(0, 4).Draw(t, "values") {
			p.Values = append(p.Values, report.Value{Name: "m", Value: report.Number(rapid.Float64().Draw(t, "value"))})
		}
		width := rapid.IntRange(-1, 200).Draw(t, "width")
		p.Rate, p.Left = rapid.Float64().Draw(t, "rate"), time.Duration(rapid.Int64().Draw(t, "eta"))
		line := Line(p, width, false)
		if n := utf8.RuneCountInString(line); n > max(width, 0) {
			t.Fatalf("%d columns of %d: %q", n, width, line)
		}
	})
}

func TestBarsAreExactToHalfAColumn(t *testing.T) {
	for fraction, want := range map[float64]string{
		-1: "────", 0: "────", 0.12: "────", 0.125: "╸───", 0.25: "━───", 0.5: "━━──", 0.9: "━━━╸", 1: "━━━━", 2: "━━━━",
	} {
		if got := Bar(fraction, 4, false); got != want {
			t.Errorf("%v: got %s, want %s", fraction, got, want)
		}
	}
}

func TestNumbers(t *testing.T) {
	check := func(got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	check(Number(0), "0.0000")
	check(Number(0.97123), "0.9712")
	check(Number(-12.5), "-12.5000")
	check(Number(0.000123), "1.230e-04")
	check(Number(123456), "1.235e+05")
	check(SI(0.5), "0.50")
	check(SI(12.3), "12")
	check(SI(999.4), "999")
	check(SI(999.6), "1.00k")
	check(SI(18324), "18.3k")
	check(SI(999600), "1.00M")
	check(SI(123.4e6), "123M")
	check(SI(5e15), "5000T")
	check(Span(400*time.Millisecond), "0s")
	check(Span(59600*time.Millisecond), "1m00s")
	check(Span(3*time.Minute+5*time.Second), "3m05s")
	check(Span(2*time.Hour+7*time.Minute), "2h07m")
	check(Span(50*time.Hour), "2d02h")
}

func TestASearchHasTheETAOfItsPaceSoFar(t *testing.T) {
	s, now := NewScreen(Config{}), time.Unix(1000, 0)
	s.Progress(now, Progress{Title: "trials", Step: 2, Steps: 10}, 0)
	if got := s.Progress(now.Add(time.Minute), Progress{Title: "trials", Step: 4, Steps: 10}, 0); string(got) != "trials   4/10  ETA 3m00s\n" {
		t.Errorf("got %q", got)
	}
}

// terminal emulates a terminal with one line and its scrollback.
type terminal struct {
	scrolled []string
	line     []rune
	column   int
}

func (t *terminal) Write(b []byte) (int, error) {
	text := string(b)
	for text != "" {
		if rest, ok := strings.CutPrefix(text, eraseLine); ok {
			t.line, text = t.line[:t.column], rest
			continue
		}
		r, n := utf8.DecodeRuneInString(text)
		text = text[n:]
		t.put(r)
	}
	return len(b), nil
}

func (t *terminal) put(r rune) {
	switch r {
	case '\r':
		t.column = 0
	case '\n':
		t.scrolled = append(t.scrolled, string(t.line))
		t.line, t.column = nil, 0
	default:
		t.line = append(t.line[:t.column], append([]rune{r}, t.line[min(t.column+1, len(t.line)):]...)...)
		t.column++
	}
}

func must(w io.Writer, b []byte) {
	if _, err := w.Write(b); err != nil {
		panic(err)
	}
}

func TestEventsScrollAboveTheLiveLine(t *testing.T) {
	s := NewScreen(Config{Live: true, ASCII: true})
	var screen terminal
	now := time.Unix(1000, 0)
	must(&screen, s.Event(now, "4 nodes joined\n", 60))
	must(&screen, s.Progress(now, Progress{Epoch: 1, Epochs: 2, Step: 10, Steps: 100}, 60))
	must(&screen, s.Event(now, "node-1 lost\n3 nodes go on", 60))
	now = now.Add(time.Second)
	must(&screen, s.Progress(now, Progress{Epoch: 1, Epochs: 2, Step: 50, Steps: 100, Rate: 640, Left: time.Second}, 45))
	want := []string{"4 nodes joined", "node-1 lost", "3 nodes go on"}
	if diff := cmp.Diff(want, screen.scrolled); diff != "" {
		t.Error(diff)
	}
	if got, want := string(screen.line), "epoch 1/2  ========........   50/100  ETA 1s"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	must(&screen, s.Close(now, 60))
	must(&screen, s.Event(now, "done", 60))
	want = append(want, "epoch 1/2  ========........   50/100  640 samples/s  ETA 1s", "done")
	if diff := cmp.Diff(want, screen.scrolled); diff != "" {
		t.Error(diff)
	}
}

// epochs returns the end of an epoch of n, of one step each.
func epochEnd(epoch, n int) report.EpochEnd {
	return report.EpochEnd{Epoch: epoch, Epochs: n, Step: uint64(epoch), Steps: uint64(n), Values: []report.Value{{Name: "loss", Value: 0.5}, {Name: "val_loss", Value: 0.25}}}
}

func TestEachEpochLeavesALineOnATerminal(t *testing.T) {
	s := NewScreen(Config{Live: true})
	var screen terminal
	now := time.Unix(1000, 0)
	for epoch := 1; epoch <= 3; epoch++ {
		must(&screen, s.Progress(now, Progress{Epoch: epoch, Epochs: 3, Step: uint64(epoch) - 1, Steps: 3}, 60))
		must(&screen, s.EndEpoch(now, epochEnd(epoch, 3), 60))
	}
	must(&screen, s.Progress(now.Add(time.Second), Progress{Epoch: 3, Epochs: 3, Step: 3, Steps: 3}, 60))
	must(&screen, s.Close(now, 60))
	must(&screen, s.Event(now, "done", 60))
	want := []string{
		"epoch 1/3  1/3  loss 0.5000  val_loss 0.2500",
		"epoch 2/3  2/3  loss 0.5000  val_loss 0.2500",
		"epoch 3/3  3/3  loss 0.5000  val_loss 0.2500",
		"done",
	}
	if diff := cmp.Diff(want, screen.scrolled); diff != "" {
		t.Error(diff)
	}
}

func TestTheFiguresOfAnEpochFitTheTerminal(t *testing.T) {
	classes := []report.Value{{Name: "loss", Value: 0.432}, {Name: "accuracy", Value: 0.8755}, {Name: "val_loss", Value: 0.1698}, {Name: "val_accuracy", Value: 0.9533}}
	long := []report.Value{{Name: "loss", Value: 1234.5}, {Name: "mean_absolute_error", Value: 25}, {Name: "val_loss", Value: 1345.1}, {Name: "val_mean_absolute_error", Value: 26}}
	for _, c := range []struct {
		epochs, width int
		values        []report.Value
		want          string
	}{
		{5, 0, classes, "epoch 1/5   422/2110  loss 0.4320  accuracy 0.8755  val_loss 0.1698  val_accuracy 0.9533  20.4k samples/s  4 nodes"},
		{5, 100, classes, "epoch 1/5   422/2110  loss 0.4320  accuracy 0.8755  val_loss 0.1698  val_accuracy 0.9533  4 nodes"},
		{5, 79, classes, "epoch 1/5  loss 0.4320  accuracy 0.8755  val_loss 0.1698  val_accuracy 0.9533"},
		{100000, 79, classes, "epoch 1/100000 loss 0.4320 accuracy 0.8755 val_loss 0.1698 val_accuracy 0.9533"},
		{5, 60, classes, "epoch 1/5  loss 0.4320  val_loss 0.1698  val_accuracy 0.9533"},
		{5, 50, classes, "epoch 1/5  loss 0.4320  val_loss 0.1698\n  val_accuracy 0.9533"},
		{5, 79, long, "epoch 1/5  loss 1234.5000  val_loss 1345.1000  val_mean_absolute_error 26.0000"},
		{5, 45, long[:2], "epoch 1/5  loss 1234.5000\n  mean_absolute_error 25.0000"},
	} {
		e := report.EpochEnd{Epoch: 1, Epochs: c.epochs, Step: 422, Steps: 2110, Values: c.values}
		if got := EpochText(e, 20400, 4, c.width); got != c.want {
			t.Errorf("%d columns:\ngot  %q\nwant %q", c.width, got, c.want)
		}
	}
}

func TestTheLiveLineIsThrottledAndCatchesUp(t *testing.T) {
	s := NewScreen(Config{Live: true})
	now := time.Unix(1000, 0)
	if out := s.Tick(now, 80); out != nil {
		t.Errorf("drawn before there is anything: %q", out)
	}
	s.Progress(now, sample(), 80)
	for i := range 9 {
		now = now.Add(10 * time.Millisecond)
		if out := s.Progress(now, sample(), 80); out != nil {
			t.Errorf("drawn again after %d ms: %q", 10*(i+1), out)
		}
	}
	if out := s.Tick(now.Add(10*time.Millisecond), 80); out == nil {
		t.Error("the last progress is never shown")
	}
}

// plain returns the lines of a run in a log. Each step takes a time; each epoch ends after so many steps.
func plain(epochs, steps int, each time.Duration) string {
	s := NewScreen(Config{LineEvery: 5 * time.Second})
	var out bytes.Buffer
	now := time.Unix(1000, 0)
	for step := range epochs * steps {
		p := Progress{Epoch: step/steps + 1, Epochs: epochs, Step: uint64(step), Steps: uint64(epochs * steps)}
		p.Left = time.Duration(p.Steps-p.Step) * each
		must(&out, s.Progress(now, p, 80))
		now = now.Add(each)
		if (step+1)%steps == 0 {
			must(&out, s.EndEpoch(now, report.EpochEnd{Epoch: p.Epoch, Epochs: epochs, Step: p.Step + 1, Steps: p.Steps, Values: []report.Value{{Name: "val_loss", Value: report.Number(1 / float64(p.Epoch))}}}, 80))
		}
		must(&out, s.Tick(now, 80))
	}
	must(&out, s.Event(now, "test accuracy 0.97", 80))
	must(&out, s.Close(now, 80))
	must(&out, s.Close(now, 80))
	return out.String()
}

func TestALogHasALineEveryFewSeconds(t *testing.T) {
	want := `epoch 1/2   0/24  ETA 24s
epoch 1/2   4/24  ETA 20s
epoch 1/2   9/24  ETA 15s
epoch 1/2  12/24  val_loss 1.0000
epoch 2/2  19/24  ETA 5s
epoch 2/2  24/24  val_loss 0.5000
test accuracy 0.97
`
	if diff := cmp.Diff(want, plain(2, 12, time.Second)); diff != "" {
		t.Error(diff)
	}
}

func TestALogDoesNotRepeatTheLineOfAnEpoch(t *testing.T) {
	s := NewScreen(Config{})
	var out bytes.Buffer
	now := time.Unix(1000, 0)
	must(&out, s.EndEpoch(now, epochEnd(3, 3), 80))
	p := Progress{Epoch: 3, Epochs: 3, Step: 3, Steps: 3}
	must(&out, s.Progress(now.Add(time.Minute), p, 80))
	p.Note = "saving"
	must(&out, s.Progress(now.Add(2*time.Minute), p, 80))
	if diff := cmp.Diff("epoch 3/3  3/3  loss 0.5000  val_loss 0.2500\nepoch 3/3  3/3  saving\n", out.String()); diff != "" {
		t.Error(diff)
	}
}

// Otherwise a run of short epochs writes thousands of lines an hour.
func TestShortEpochsShareALineOfALog(t *testing.T) {
	log := plain(1000, 1, 11*time.Millisecond) // eleven seconds
	if n := strings.Count(log, "\n"); n > 5 || !strings.Contains(log, "\nepoch 1000/1000  1000/1000  val_loss 0.0010\n") {
		t.Errorf("%d lines:\n%s", n, log)
	}
}

func TestControlCharactersAreReplaced(t *testing.T) {
	s := NewScreen(Config{})
	got := s.Event(time.Unix(0, 0), "node \x1b[2Jx\r\t\u202eabc\x00\nsecond", 80)
	if want := "node \uFFFD[2Jx\uFFFD \uFFFDabc\uFFFD\nsecond\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// locked is a buffer that can be read while a display writes.
type locked struct {
	mu sync.Mutex
	bytes.Buffer
}

func (l *locked) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Buffer.Write(b)
}

func (l *locked) has(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Contains(l.String(), text)
}

func TestLinesOfSeveralGoroutinesDoNotMix(t *testing.T) {
	var out terminal
	d := Start(&out, Config{Live: true, ASCII: true, RedrawEvery: time.Millisecond}, func() int { return 80 })
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for i := range 50 {
				d.Progress(sample())
				d.Event(fmt.Sprintf("event %d of %d", i, g))
			}
		})
	}
	wg.Wait()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if len(out.scrolled) != 201 { // the last is the progress itself
		t.Errorf("%d lines, want 201", len(out.scrolled))
	}
	for _, line := range out.scrolled[:min(200, len(out.scrolled))] {
		var i, g int
		if n, err := fmt.Sscanf(line, "event %d of %d", &i, &g); n != 2 || err != nil {
			t.Errorf("torn: %q", line)
		}
	}
}

func TestADisplayShowsTheLastProgress(t *testing.T) {
	var out locked
	d := Start(&out, Config{Live: true, RedrawEvery: 5 * time.Millisecond}, func() int { return 80 })
	defer d.Close()
	d.Progress(Progress{Epoch: 1, Epochs: 9, Step: 1, Steps: 9})
	d.Progress(Progress{Epoch: 7, Epochs: 9, Step: 7, Steps: 9})
	for deadline := time.Now().Add(time.Minute); !out.has("epoch 7/9"); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("never shown")
		}
	}
}

func TestAPipeGetsPlainLines(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	d := Start(w, Config{}, func() int { return TerminalWidth(w) })
	d.Progress(sample())
	d.Event("a log line")
	if err := errors.Join(d.Close(), d.Close(), w.Close()); err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	want := "epoch 2/5   812/2110  loss 0.2341  val_loss 0.2011  val_accuracy 0.9432  18.3k samples/s  3 nodes  ETA 1m05s\na log line\n"
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Error(diff)
	}
}

func TestAnErrorOfTheWriterIsReturnedOnce(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(r.Close(), w.Close()); err != nil {
		t.Fatal(err)
	}
	d := Start(w, Config{}, func() int { return 80 })
	d.Event("a")
	d.Event("b")
	if err := d.Close(); !errors.Is(err, os.ErrClosed) || strings.Count(err.Error(), "closed") != 1 {
		t.Errorf("got %v", err)
	}
}

func TestAMetricThatIsNaNIsUndefined(t *testing.T) {
	values := []report.Value{{Name: "loss", Value: report.Number(math.NaN())}, {Name: "precision", Value: report.Number(math.NaN())}}
	if got := EpochText(report.EpochEnd{Values: values}, 0, 1, 200); !strings.Contains(got, "loss NaN") || !strings.Contains(got, "precision undefined") {
		t.Errorf("the line of an epoch: %q", got)
	}
	if got := partsOf(Progress{Values: values}); !strings.Contains(fmt.Sprint(got), "precision undefined") {
		t.Errorf("the progress line: %v", got)
	}
	var text strings.Builder
	table := Table{Columns: []string{"loss", "recall"}, Rows: [][]any{{math.NaN(), math.NaN()}}}
	if err := table.WriteText(&text); err != nil || text.String() != "loss  recall\nNaN   undefined\n" {
		t.Errorf("a table: %q, %v", &text, err)
	}
}

func TestTheProgressOfANodeSaysWhatItDoes(t *testing.T) {
	for want, p := range map[string]report.Progress{
		"waiting for data  3 nodes":                  {World: 3, Waiting: "data", Activity: report.Activity{Doing: report.Training, Part: 0.5}},
		"next step 42%  0.0444 samples/s  ETA 3d00h": {Activity: report.Activity{Doing: report.Training, Part: 0.42, Rate: 8.0 / 180, Left: 72 * 3600}},
		"copying the state  7%":                      {Waiting: "admission", Activity: report.Activity{Doing: "copying the state", Part: 0.07}},
		"saving the model":                           {Activity: report.Activity{Doing: "saving the model"}},
	} {
		if got := Line(ProgressOf(&p), 80, true); got != "starting  "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
