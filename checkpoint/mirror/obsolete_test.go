package mirror_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/checkpoint/mirror"
)

var successor = [32]byte{'S'}

// onlyTheLatest is a Retention by which any complete checkpoint of a run replaces all other runs.
type onlyTheLatest struct{}

func (onlyTheLatest) Obsolete(uploaded *checkpoint.Store, id [32]byte) ([]checkpoint.Entry, error) {
	entries, err := uploaded.List()
	isOwn := func(e checkpoint.Entry) bool { return e.Manifest.Trajectory == id }
	if !slices.ContainsFunc(entries, isOwn) {
		return nil, errors.New("the run was not uploaded")
	}
	return slices.DeleteFunc(entries, isOwn), err
}

// uploadSuccessor uploads version 7 of successor with a process that dies after some requests, or never for -1.
// It reports whether the process has died.
func uploadSuccessor(t *testing.T, s *service, requests int) bool {
	t.Helper()
	local, snap, c := disk(t), snapshot(7), s.client()
	snap.Trajectory = successor
	if _, err := local.Save(snap); err != nil {
		t.Fatal(err)
	}
	m, err := mirror.Open(t.Context(), mirror.Config{Objects: c, Keep: 2, Retention: onlyTheLatest{}})
	if err != nil {
		t.Fatal(err)
	}
	c.left = requests
	m.Offer(local, successor, 7)
	if err := m.Close(closed()); err != nil && !errors.Is(err, errDead) {
		t.Fatal(err)
	}
	return c.left == 0
}

// Whenever the process dies, one of the two runs is complete.
func TestAnObsoleteRunIsRemovedAfterItsSuccessorIsComplete(t *testing.T) {
	t.Parallel()
	for requests, died := 0, true; died; requests++ {
		s, local := newService(), disk(t)
		save(t, local, 1)
		m, _ := open(t, s.client())
		m.Offer(local, run, 1)
		if err := m.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		s.objects[checkpoint.Name(run, 2)+"/meta.json"] = s.objects[checkpoint.Name(run, 1)+"/meta.json"] // a leftover

		if died = uploadSuccessor(t, s, requests); versionsOf(t, s) == nil {
			t.Fatalf("after %d requests, the service has no checkpoint", requests)
		}
		for name := range s.objects {
			if !died && !strings.HasPrefix(name, checkpoint.Name(successor, 7)) {
				t.Errorf("%s is left", name)
			}
		}
		uploadSuccessor(t, s, -1)
		require(t, versionsOf(t, s), []uint64{7})
	}
}
