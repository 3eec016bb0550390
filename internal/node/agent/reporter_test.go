package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/train/report"
)

// Shares may change several times a second.
func TestPaceEventsAreInTheJournalButDoNotFloodTheLogOrTheStatus(t *testing.T) {
	dir, log := t.TempDir(), &testlog.Text{}
	r := &reporter{log: slog.New(slog.NewTextHandler(log, nil)), journal: must(journal.Open(dir))(t), parent: newLineSender(nil)}
	r.event(report.Event{Kind: "joined", Text: "b joined"})
	for i := range 3 * maxEvents {
		r.event(report.Event{Kind: "pace", Step: uint64(i), Text: "microbatches by speed: a 1, b 3"})
	}
	r.event(report.Event{Kind: "left"})
	r.close()
	if n := len(r.events); n != 3 || r.events[0].Kind != "joined" || r.events[1].Step != 3*maxEvents-1 {
		t.Errorf("%d events: %v", n, r.events[:min(3, n)])
	}
	if text := must(os.ReadFile(filepath.Join(dir, rundir.JournalName)))(t); !strings.Contains(string(text), "a 1, b 3") {
		t.Errorf("journal:\n%s", text)
	}
	if strings.Contains(log.String(), "a 1, b 3") || !strings.Contains(log.String(), "b joined") {
		t.Errorf("log:\n%s", log)
	}
}

// testReporter returns a reporter that logs at level debug, and the texts of the events that its parent gets until it is closed.
func testReporter(t *testing.T) (r *reporter, log *testlog.Text, sent *[]string) {
	j := must(journal.Open(t.TempDir()))(t)
	log, sent = &testlog.Text{}, new([]string)
	parent := newLineSender(func(l report.Line) { *sent = append(*sent, l.Event.Text) })
	return &reporter{log: slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug})), journal: j, parent: parent}, log, sent
}

func TestACheckpointIsInTheLogAndInTheLines(t *testing.T) {
	r, log, sent := testReporter(t)
	r.record(report.Event{Kind: string(report.EventResume), Text: "resumes"})
	r.record(report.Event{Kind: string(report.EventCheckpoint), Text: "here/7"})
	r.close()
	if !strings.Contains(log.String(), "level=DEBUG msg=here/7 event=checkpoint") || !slices.Equal(*sent, []string{"here/7"}) || len(r.events) != 2 {
		t.Errorf("lines %q, status %v, log:\n%s", *sent, r.events, log)
	}
}

func TestALongWaitIsReportedWithItsRemedy(t *testing.T) {
	r, _, sent := testReporter(t)
	now := time.Now()
	for _, w := range []struct {
		text    string
		seconds int
	}{{"", 60}, {"b to copy the state", 11}, {"2 nodes (min_nodes), 1 so far (a)", 25}, {"data: no node has it", 5}, {"", 1}, {"data: no node has it", 11}} {
		for range w.seconds {
			now = now.Add(time.Second)
			r.remind(now, report.Progress{Waiting: w.text})
		}
	}
	r.close()
	const few = "still waiting for 2 nodes (min_nodes), 1 so far (a). To continue, start more nodes, or restart the remaining ones with --min-nodes 1; the model is the same"
	if want := []string{"still waiting for b to copy the state", few, few, "still waiting for data: no node has it. To continue, start a node that has the data"}; !slices.Equal(*sent, want) {
		t.Errorf("got %q, want %q", *sent, want)
	}
}
