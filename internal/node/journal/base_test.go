package journal

import (
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

func TestTheBaseLastsUntilAnotherRunBegins(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct {
		next Record
		kept bool
	}{
		{Record{T: "start", Text: "first"}, false},
		{Record{T: "base", Values: []report.Value{{Name: "val_loss", Value: 3}}}, true},
		{Record{T: "start", Text: "first"}, true},
		{Record{T: "start", Text: "extended", Transition: 9}, true},
		{Record{T: "start", Text: "other"}, false},
	} {
		w, err := Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		w.Write(c.next)
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if values, _, err := Base(filepath.Join(dir, rundir.JournalName)); err != nil || (values != nil) != c.kept {
			t.Errorf("after %s %s: %v, %v", c.next.T, c.next.Text, values, err)
		}
	}
}
