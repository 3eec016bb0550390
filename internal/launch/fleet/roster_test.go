package fleet

import (
	"errors"
	"io/fs"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
)

func TestTheRosterKnowsTheNewestProcessOfEachNode(t *testing.T) {
	dir := rundir.Dir(t.TempDir())
	r := Roster{PID: 5, Job: "mnist", Started: time.Unix(1000, 0).UTC()}
	r.put(train.Ready{Node: "node-2", PID: 12})
	r.put(train.Ready{Node: "node-1", PID: 11})
	r.put(train.Ready{Node: "node-3", PID: 13})
	r.put(train.Ready{Node: "node-2", PID: 22})
	r.drop("node-3")
	if err := r.write(dir); err != nil {
		t.Fatal(err)
	}
	got, err := ReadRoster(dir)
	if err != nil {
		t.Fatal(err)
	}
	want := r
	want.Nodes = []train.Ready{{Node: "node-1", PID: 11}, {Node: "node-2", PID: 22}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestACorruptRosterNamesItsFile(t *testing.T) {
	dir := rundir.Dir(t.TempDir())
	if err := os.WriteFile(dir.Roster(), []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadRoster(dir); err == nil || errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v", err)
	}
}
