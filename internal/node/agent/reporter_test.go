package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
	"github.com/dlnode/dlnode/train/report"
)

func TestPaceEventsAreInTheJournalButNotInTheLog(t *testing.T) {
	dir := t.TempDir()
	j, err := journal.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	log := &testlog.Text{}
	r := &reporter{log: slog.New(slog.NewTextHandler(log, nil)), journal: j, parent: newLineSender(nil)}
	r.event(report.Event{Kind: "pace", Text: "microbatches by speed: a 1, b 3"})
	r.event(report.Event{Kind: "joined", Text: "b joined"})
	r.close()
	text, err := os.ReadFile(filepath.Join(dir, journal.FileName))
	if err != nil || !strings.Contains(string(text), "a 1, b 3") {
		t.Errorf("%v, journal:\n%s", err, text)
	}
	if strings.Contains(log.String(), "a 1, b 3") || !strings.Contains(log.String(), "b joined") {
		t.Errorf("log:\n%s", log)
	}
}

// Shares may change several times a second.
func TestPaceEventsDoNotPushOthersOutOfTheStatus(t *testing.T) {
	j, err := journal.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	r := &reporter{log: slog.New(slog.DiscardHandler), journal: j, parent: newLineSender(nil)}
	defer r.close()
	r.event(report.Event{Kind: "joined"})
	for i := range 3 * maxEvents {
		r.event(report.Event{Kind: "pace", Step: uint64(i)})
	}
	r.event(report.Event{Kind: "left"})
	if n := len(r.events); n != 3 || r.events[0].Kind != "joined" || r.events[1].Step != 3*maxEvents-1 {
		t.Errorf("%d events: %v", n, r.events[:min(3, n)])
	}
}
