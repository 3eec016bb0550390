package agent

import (
	"context"
	"testing"

	"github.com/dlnode/dlnode/internal/node/journal"
)

// The run is finished on a node that stays. A node that was away at the end and one with an empty directory get the final state
// from it, and compute nothing. So does one that comes after the first has been started again.
func TestANodeThatStaysGivesTheFinalStateToOthers(t *testing.T) {
	t.Parallel()
	task := smallTask(t)
	want := fitted(t, task)
	f := newCluster(t, task)
	if o := f.run(cancelled(), f.config("away", "", 0)); o.err != nil || o.Finished {
		t.Fatalf("it has not left before the end: %+v", o)
	}
	for _, late := range []string{"late", "later"} { // the second time, it has the final state at its start
		long, stop := context.WithCancel(context.Background())
		staying := f.config("stays", "", 0)
		staying.Stay = true
		stopped := f.start(long, staying)
		seed := f.awaitSeed()
		for _, name := range []string{"away", late} {
			<-f.start(context.Background(), f.config(name, seed, 0))
			f.checkFinished(want, name)
		}
		select {
		case <-stopped:
			t.Error("the node that was to stay has ended")
		default:
		}
		stop()
		<-stopped
		if f.checkFinished(want, "stays"); f.recorded(late, func(r journal.Record) bool { return r.T == "step" }) {
			t.Errorf("%s has computed steps", late)
		}
	}
}
