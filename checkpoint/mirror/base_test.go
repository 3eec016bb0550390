package mirror_test

import (
	"path"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
	"github.com/dlnode/dlnode/internal/format/pieces"
)

func TestASharedBaseIsUploadedOnceAndRestored(t *testing.T) {
	t.Parallel()
	checkSharedBase(t, nil)
	checkSharedBase(t, pieces.Index{})
}

func checkSharedBase(t *testing.T, index pieces.Index) {
	s, local := newService(), disk(t)
	var snap *checkpoint.Snapshot
	for version := range uint64(2) {
		snap = snapshot(version + 1)
		snap.Model = append(snap.Model, checkpoint.Tensor{Name: "base", Shape: []int{2}, Data: []float32{1, 2}})
		snap.Frozen, snap.SharedBase = map[string]bool{"base": true}, true
		snap.BaseIndex, snap.Intermediate = index, true
		m, _ := open(t, s.client())
		if _, err := local.Save(snap); err != nil {
			t.Fatal(err)
		}
		m.Offer(local, run, snap.Transition)
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	count := map[string]int{}
	for name := range s.objects {
		count[path.Base(name)]++
	}
	if count["frozen.safetensors"] != 1 || count["trained.safetensors"] != 2 || count["model.safetensors"] != 0 {
		t.Errorf("the service has the files %v", count)
	}
	m, _ := open(t, s.client())
	other := disk(t)
	if skipped, err := m.Restore(t.Context(), other, run, none); err != nil || skipped != nil {
		t.Fatal(err, skipped)
	}
	if got, _, err := other.Latest(run); err != nil || !got.SharedBase || checkpoint.Digest(got) != checkpoint.Digest(snap) {
		t.Errorf("the restored checkpoint differs (%v)", err)
	}
}

func TestTheSameStateInAnotherFormatIsNoConflict(t *testing.T) {
	t.Parallel()
	s, snap := newService(), snapshot(1)
	snap.Model = append(snap.Model, checkpoint.Tensor{Name: "base", Shape: []int{2}, Data: []float32{1, 2}})
	snap.Frozen, snap.BaseIndex, snap.Intermediate = map[string]bool{"base": true}, pieces.Index{}, true
	for _, snap.SharedBase = range []bool{false, true, false} {
		m, _ := open(t, s.client())
		local := disk(t)
		if _, err := local.Save(snap); err != nil {
			t.Fatal(err)
		}
		m.Offer(local, run, 1)
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		remote, _, err := mirror.Store(t.Context(), s.client())
		if err != nil {
			t.Fatal(err)
		}
		if got, _, err := remote.Latest(run); err != nil || got.SharedBase != snap.SharedBase {
			t.Errorf("shared base %t: the checkpoint was not replaced (%v)", snap.SharedBase, err)
		}
	}
}
