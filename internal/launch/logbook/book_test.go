package logbook

import (
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/observe"
)

const legendLine = `{"t": "legend", "legend": {"metrics": [{"scalar": "loss", "name": "loss", "key": "loss"}]}}` + "\n"

func beginning(pid int) string {
	return fmt.Sprintf(`{"t": "begin", "pid": %d}`+"\n", pid) + legendLine
}

// steps returns entries whose loss is the number of their step.
func steps(from, to int) string {
	var lines strings.Builder
	for step := from; step <= to; step++ {
		fmt.Fprintf(&lines, `{"t": "step", "step": %d, "at": %[1]d, "samples": 8, "values": {"loss": %[1]d}}`+"\n", step)
	}
	return lines.String()
}

func write(t *testing.T, dir rundir.Dir, text string) {
	t.Helper()
	if err := os.WriteFile(dir.Logbook(), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func open(t *testing.T, text string) *Book {
	t.Helper()
	dir := rundir.Dir(t.TempDir())
	write(t, dir, text)
	b, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func read(t *testing.T, b *Book) observe.Run {
	t.Helper()
	r, err := b.Read()
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestALongCurveHasTheMeansOfFewPoints(t *testing.T) {
	s := read(t, open(t, beginning(1)+steps(1, 3*maxPoints))).Steps
	if len(s.Step) != 3*maxPoints/4 {
		t.Fatalf("%d points, want one for four steps", len(s.Step))
	}
	for i, step := range s.Step {
		if want := float64(step) - 1.5; float64(s.Loss[i]) != want || math.Abs(s.Rate[i]-8) > 1e-9 {
			t.Fatalf("step %d has the loss %v and %v samples/s, want %v and 8", step, s.Loss[i], s.Rate[i], want)
		}
	}
}

func TestAnIncompleteLineWaitsAndAnotherProcessBeginsAgain(t *testing.T) {
	whole := beginning(1) + steps(1, 3)
	b := open(t, whole[:len(whole)-9])
	first := read(t, b)
	write(t, b.dir, whole)
	if before, after := first.Progress.Step, read(t, b).Progress.Step; before != 2 || after != 3 {
		t.Errorf("the steps are %d and then %d, want 2 and 3", before, after)
	}
	write(t, b.dir, beginning(2)+steps(5, 9))
	if again := read(t, b); again.ID == first.ID || again.Steps.Step[0] != 5 {
		t.Errorf("the next process has the ID %q and the steps %v", again.ID, again.Steps.Step)
	}
}

func TestACorruptLineIsReportedAndSkipped(t *testing.T) {
	b := open(t, beginning(1))
	write(t, b.dir, beginning(1)+"{\n"+steps(1, 2))
	if r, err := b.Read(); err == nil || !strings.Contains(err.Error(), "is corrupt") || r.Progress.Step != 2 {
		t.Errorf("got step %d and the error %v", r.Progress.Step, err)
	}
}

func TestALogbookNamesOnlyRunsBesideIt(t *testing.T) {
	text := beginning(1)
	for _, name := range []string{".", "..", "../other", "/other", "a/b", "fit-1"} {
		text += fmt.Sprintf(`{"t": "run", "run": %q}`+"\n", name)
	}
	b := open(t, text+`{"t": "kept", "run": "fit-1", "kept": "../../other"}`+"\n")
	if len(b.parts) != 1 || b.parts[0].dir != b.dir.Node("../fit-1") {
		t.Errorf("the parts are %+v", b.parts)
	}
}

func TestRepeatedRunsAndEndlessNamesTakeNoMemory(t *testing.T) {
	var text strings.Builder
	for i := range 2 * maxMetrics {
		fmt.Fprintf(&text, `{"t": "run", "run": "fit-%d"}`+"\n", i%2)
		fmt.Fprintf(&text, `{"t": "legend", "legend": {"metrics": [{"scalar": "%d", "name": "%[1]d", "key": "x"}]}}`+"\n", i)
		fmt.Fprintf(&text, `{"t": "step", "step": %d, "values": {"x": 1}}`+"\n", i+1)
	}
	b := open(t, beginning(1)+text.String())
	if columns := len(read(t, b).Steps.Values); len(b.parts) != 2 || columns >= maxMetrics {
		t.Errorf("%d parts and %d columns, want 2 and fewer than %d", len(b.parts), columns, maxMetrics)
	}
}
