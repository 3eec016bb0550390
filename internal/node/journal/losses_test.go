package journal

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train/report"
)

func TestLossesFollowAJournal(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), rundir.JournalName)
	l := NewLosses(path)
	at := time.UnixMilli(1000)
	update := func(step int, loss string) string {
		return fmt.Sprintf(`{"t":"step","time":%q,"kind":"update","step":%d%s}`+"\n", at.Format(time.RFC3339Nano), step, loss)
	}
	for _, next := range []struct {
		lines    string
		want     []Loss
		searched uint64
		changes  int
	}{
		{"", nil, 0, 0},
		{update(1, `,"loss":0.5`) + update(2, ""), []Loss{{1000, 0.5}, {At: -1000}}, 0, 0},
		{update(4, `,"loss":"NaN"`)[:20], []Loss{{1000, 0.5}, {At: -1000}}, 0, 0}, // is being written
		{"\n" + `{"t":"open"}` + "\n" + update(4, `,"loss":0.25`), []Loss{{1000, 0.5}, {At: -1000}, {}, {1000, 0.25}}, 0, 0},
		{`{"t":"missed","step":3,"losses":[7,8],"times":[30,40]}` + "\n", []Loss{{1000, 0.5}, {At: -1000}, {30, 7}, {1000, 0.25}}, 0, 0},
		{`{"t":"missed","step":3}` + "\n" + `{"t":"step","kind":"evaluate","step":9,"loss":1}` + "\n", []Loss{{1000, 0.5}, {At: -1000}, {30, 7}, {1000, 0.25}}, 3, 0},
		{`{"t":"event","kind":"recall","step":2}` + "\n" + update(3, `,"loss":9`), []Loss{{1000, 0.5}, {At: -1000}, {1000, 9}}, 2, 1},
		{`{"t":"start","step":2}` + "\n" + `{"t":"event","node":"a","about":"b","kind":"expelled"}` + "\n" + `{"t":"end"}` + "\n", []Loss{{1000, 0.5}, {At: -1000}, {1000, 9}}, 2, 1},
		{`{"t":"event","node":"a","about":"a","kind":"expelled"}` + "\n" + `{"t":"end"}` + "\n", []Loss{{1000, 0.5}, {At: -1000}}, 2, 2},
		{`{"t":"missed","step":3}` + "\n" + update(4, `,"loss":1`), []Loss{{1000, 0.5}, {At: -1000}, {}, {1000, 1}}, 3, 2},
		{`{"t":"missed","step":3,"losses":[5],"times":[50]}` + "\n", []Loss{{1000, 0.5}, {At: -1000}, {50, 5}, {1000, 1}}, 3, 3},
	} {
		f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteString(next.lines); err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		if err := l.Update(); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(l.All, next.want) || l.Searched != next.searched || l.Changes != next.changes {
			t.Errorf("after %q: %v, searched to %d, %d changes; want %v, %d, %d", next.lines, l.All, l.Searched, l.Changes, next.want, next.searched, next.changes)
		}
	}
}

// The losses of other nodes are in the journal as the writer writes them.
func TestLossesReadWhatTheWriterWrites(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	j, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	loss := report.Number(0.75)
	j.Write(Record{T: "missed", Time: time.Now(), Step: 1, Losses: []report.Number{3, 2}, Times: []int64{10, 20}})
	j.Write(Record{T: "step", Time: time.UnixMilli(30), Kind: "update", Step: 3, Loss: &loss})
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	l := NewLosses(filepath.Join(dir, rundir.JournalName))
	if err := l.Update(); err != nil || !slices.Equal(l.All, []Loss{{10, 3}, {20, 2}, {30, 0.75}}) {
		t.Errorf("%v (%v)", l.All, err)
	}
}

func TestLossesIgnoreACorruptStep(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, rundir.JournalName)
	j, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	loss := report.Number(1)
	for i := range 3 {
		j.Write(Record{T: "step", Time: time.UnixMilli(10), Kind: "update", Step: uint64(i + 1), Loss: &loss})
	}
	if err := j.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	corrupt := bytes.Replace(text, []byte(`"step":2,`), []byte(`"step":900000000,`), 1)
	if err := os.WriteFile(path, corrupt, 0o644); err != nil || len(corrupt) == len(text) {
		t.Fatalf("no line was corrupted (%v)", err)
	}
	l := NewLosses(path)
	if err := l.Update(); err != nil || !slices.Equal(l.All, []Loss{{10, 1}, {}, {10, 1}}) {
		t.Errorf("%d losses (%v), want 3, the second one unknown", len(l.All), err)
	}
}
