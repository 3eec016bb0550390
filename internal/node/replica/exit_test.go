package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
)

func TestEveryExitSavesItsStateOrNamesTheLostSteps(t *testing.T) {
	changed, diverged := fmt.Errorf("part-7: %w", step.ErrDataChanged), errors.New("the loss is not finite")
	broken := errors.New("bad sector")
	// A node learns that all ranks know of a fatal verdict from the closing all-reduce, or from a rank that has
	// completed it.
	verdict := func(fatal error, overtaken bool) func(*Node, time.Time) {
		return func(n *Node, now time.Time) {
			n.gen.computing, n.gen.fatal = false, fatal
			n.beginClosing(now, &step.Verdict{Fatal: fatal})
			if overtaken {
				n.GroupDown(now, n.gen.name, view.Cause{Reason: fatal.Error(), Fatal: true})
			}
		}
	}
	failToCompute := func(n *Node, now time.Time) { n.Computed(now, n.gen.name, step.Contribution{}, broken) }
	for name, c := range map[string]struct {
		happen func(*Node, time.Time)
		want   string // in the error
		fatal  bool
		saves  bool
	}{
		"changed data":            {verdict(changed, false), changed.Error(), true, true},
		"changed data, overtaken": {verdict(changed, true), changed.Error(), true, true},
		"divergence":              {verdict(diverged, false), diverged.Error(), true, false},
		"divergence, overtaken":   {verdict(diverged, true), diverged.Error(), true, false},
		"computation":             {failToCompute, broken.Error(), false, true},
		"computation, disputed": {func(n *Node, now time.Time) {
			n.gen.rollback = true
			failToCompute(n, now)
		}, broken.Error(), false, false},
		"abort": {func(n *Node, now time.Time) {
			n.Abort(now, broken)
			failToCompute(n, now) // it was canceled
		}, broken.Error(), false, true},
		"hang": {func(n *Node, now time.Time) {
			n.closeGroup(now, view.Cause{Reason: "another member has removed it"})
			for i := range 2 * HangLimit / time.Second {
				n.CheckOwnWork(now.Add(i*time.Second), Signs{})
			}
		}, "the computation did not stop", false, true},
		"expulsion": {func(n *Node, _ time.Time) { n.expelSelf("a bit has flipped") }, "was expelled", false, false},
	} {
		f := newFitter(t, simTask(t), 1)
		f.advance(3)
		n := f.node
		n.Take() // the computation of the attempt that fails
		c.happen(n, time.Now())
		var saved []uint64
		for f.exit == nil {
			for _, e := range n.out {
				if s, ok := e.(Save); ok {
					saved = append(saved, s.Snapshot.Transition)
				}
			}
			f.turn()
		}
		if err := f.exit.Err; err == nil || !strings.Contains(err.Error(), c.want) || isFatal(err) != c.fatal {
			t.Errorf("%s: the node exits with %v", name, err)
		}
		wantSaved, wantLost := []uint64{3}, ""
		if !c.saves {
			wantSaved, wantLost = nil, "steps 1 to 3 are in no checkpoint of this node"
		}
		if !slices.Equal(saved, wantSaved) || f.exit.Lost != wantLost {
			t.Errorf("%s: the node saves the versions %v, and reports %q", name, saved, f.exit.Lost)
		}
	}
}
