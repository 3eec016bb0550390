package agent

import (
	"context"
	"path/filepath"
	"slices"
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
	ctxAway, leave := context.WithCancel(context.Background())
	leave()
	f.start(ctxAway, f.config("away", "", 0)) // makes one step at most, and has a checkpoint of it
	f.wg.Wait()
	<-f.seed
	if o := f.out["away"]; o.err != nil || o.Finished {
		t.Fatalf("it has not left before the end: %+v", o)
	}
	for _, late := range []string{"late", "later"} { // the second time, it has the final state at its start
		long, stop := context.WithCancel(context.Background())
		staying := f.config("stays", "", 0)
		staying.Stay = true
		stopped := f.start(long, staying)
		seed := <-f.seed
		for _, name := range []string{"away", late} {
			<-f.start(context.Background(), f.config(name, seed, 0))
			if o := f.out[name]; o.err != nil || !o.Finished || o.StateSHA256 != want {
				t.Errorf("%s: finished %v, state %s, error %v; want state %s", name, o.Finished, o.StateSHA256, o.err, want)
			}
		}
		select {
		case <-stopped:
			t.Error("the node that was to stay has ended")
		default:
		}
		stop()
		<-stopped
		if o := f.out["stays"]; o.err != nil || !o.Finished || o.StateSHA256 != want {
			t.Errorf("the node that stayed: %+v, want state %s", o, want)
		}
	}
	for _, late := range []string{"late", "later"} {
		j, err := journal.Read(filepath.Join(f.dir, late, journal.FileName))
		if err != nil {
			t.Fatal(err)
		}
		if slices.ContainsFunc(j.Records, func(r journal.Record) bool { return r.T == "step" }) {
			t.Errorf("%s has computed steps", late)
		}
	}
}
