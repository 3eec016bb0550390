package outbox

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/train/report"
)

func TestAnUnreadStateIsAnnouncedOnlyToItsOwnRun(t *testing.T) {
	dir, own, announced := t.TempDir(), [32]byte{1}, 0
	count := func(report.Line) { announced++ }
	box, err := Open(dir, own, count)
	if err != nil {
		t.Fatal(err)
	}
	state := &checkpoint.Snapshot{Trajectory: own, Transition: 5, Epoch: 1, Job: []byte("{}"), Meta: []byte("{}")}
	if _, err := box.offers.Put(state); err != nil {
		t.Fatal(err)
	}
	for _, stage := range []string{"offered", "taken"} {
		if _, err := Open(dir, [32]byte{2}, count); !strings.Contains(fmt.Sprint(err), "epoch 1 of another job") {
			t.Errorf("%s: another run gets the error %v", stage, err)
		}
		if err := box.Collect(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Open(dir, own, count); err != nil || announced != 2 {
		t.Errorf("got %d announcements and the error %v, want one for each command of the run", announced, err)
	}
}
