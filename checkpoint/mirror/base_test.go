package mirror_test

import (
	"path"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
)

func TestASharedBaseIsUploadedOnceAndRestored(t *testing.T) {
	t.Parallel()
	s, local := newService(), disk(t)
	var snap *checkpoint.Snapshot
	for version := range uint64(2) {
		snap = snapshot(version + 1)
		snap.Model = append(snap.Model, checkpoint.Tensor{Name: "base", Shape: []int{2}, Data: []float32{1, 2}})
		snap.Frozen, snap.SharedBase = map[string]bool{"base": true}, true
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
