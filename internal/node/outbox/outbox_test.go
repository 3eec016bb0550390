package outbox

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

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

func TestOnlyALargeFileOfAnOfferHasAChecksum(t *testing.T) {
	offers, err := OpenOffers(checkpoint.OS(), t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	weight := checkpoint.Tensor{Name: "model/w", Shape: []int{leastChecksummed}, Data: make([]float32, leastChecksummed)}
	state := &checkpoint.Snapshot{Epoch: 1, Job: []byte("{}"), Meta: []byte("{}"), Model: []checkpoint.Tensor{weight}}
	path, err := offers.Put(state)
	if err != nil {
		t.Fatal(err)
	}
	model := filepath.Join(path, "model.safetensors")
	if all, err := filepath.Glob(filepath.Join(path, "*"+checksumSuffix)); err != nil || len(all) != 1 {
		t.Fatalf("got the checksums %v and the error %v, want that of the model", all, err)
	}
	content, err := os.ReadFile(model)
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(model + checksumSuffix)
	if want := fmt.Sprintf("%016x", xxhash.Sum64(content)); string(got) != want || err != nil {
		t.Errorf("got the checksum %q and the error %v, want %q", got, err, want)
	}
}
