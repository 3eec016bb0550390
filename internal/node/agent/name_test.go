package agent

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// A name belongs to the node that had it first. The other one ends, and the run is not disturbed.
func TestASecondNodeOfTheSameNameIsRejected(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	task := smallTask(t)
	want := fitted(t, task)
	f := newCluster(t, task)
	f.start(context.Background(), f.config("a", "", 2))
	seed := f.awaitSeed()
	second := f.config("a", seed, 2)
	second.Dir, second.Checkpoints = filepath.Join(f.dir, "second"), filepath.Join(f.dir, "second", "checkpoints")
	_, err := f.runHere(context.Background(), second)
	var taken *NameTakenError
	if !errors.As(err, &taken) || taken.Name != "a" {
		t.Errorf("the second node ended with %v", err)
	}
	f.start(context.Background(), f.config("b", seed, 2))
	f.wg.Wait()
	f.checkFinished(want)
}

// Otherwise a run that waits for two nodes would begin with the second process, which is about to end.
func TestAnotherProcessOfTheSameNameIsNoNodeToTrainWith(t *testing.T) {
	t.Parallel()
	a := &agent{queue: newQueue(), peers: newPeerData(nil, nil)}
	a.cfg.Gossip.Name = "a"
	for _, c := range []struct {
		id   string
		want int
	}{{"a", 0}, {"b", 1}} {
		a.onGossip(cluster.Event{Kind: cluster.Up, Fact: view.Fact{ID: c.id, Incarnation: 7, Trajectory: [32]byte{1}}})
		if got := len(a.queue.take(nil)); got != c.want {
			t.Errorf("%s: %d events for the host, want %d", c.id, got, c.want)
		}
	}
	if found := a.peers.training(); len(found) != 2 {
		t.Errorf("checkName sees %v", found)
	}
}
