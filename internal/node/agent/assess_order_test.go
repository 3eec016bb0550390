package agent

import (
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/train/report"
)

// A transcript collects a node's log and its lines in the order in which a terminal would show them.
type transcript struct {
	mu   sync.Mutex
	text []byte
}

func (t *transcript) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, b...)
	return len(b), nil
}

func TestTheAssessmentIsLoggedAfterTheProgressOfASlowReader(t *testing.T) {
	t.Parallel()
	f := newCluster(t, smallTask(t))
	c := f.config("a", "", 0)
	isAssessed := func() bool {
		j, err := journal.Read(filepath.Join(c.Dir, rundir.JournalName))
		return err == nil && slices.ContainsFunc(j.Records, func(r journal.Record) bool { return r.T == "assessment" })
	}
	awaitAssessment := sync.OnceFunc(func() {
		for !isAssessed() && notify.Wait(f.dog.Context(), nil, 10*time.Millisecond) { // a journal sends no event
		}
	})
	var shown transcript
	c.Log = slog.New(slog.NewTextHandler(&shown, nil))
	c.Line = func(l report.Line) {
		if l.Epoch != nil {
			awaitAssessment()
			_, _ = shown.Write([]byte("end of an epoch\n")) // it never fails
		}
	}
	must(f.runHere(t.Context(), c))(t)

	assessment := regexp.MustCompile(`saved model: |event=assessment`).FindIndex(shown.text)
	if assessment == nil || regexp.MustCompile("end of an epoch").Match(shown.text[assessment[0]:]) {
		t.Errorf("the assessment does not follow the last epoch:\n%s", shown.text)
	}
}
