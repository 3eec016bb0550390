package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// A node learns that all ranks know of a fatal verdict from the closing all-reduce, or from a rank that has
// completed it.
func TestOnlyChangedDataIsFatalAfterACheckpoint(t *testing.T) {
	changed := fmt.Errorf("part-7: %w", step.ErrDataChanged)
	for _, fatal := range []error{changed, errors.New("the loss is not finite")} {
		for _, overtaken := range []bool{false, true} {
			f := newFitter(t, simTask(t), 1)
			f.advance(3)
			n := f.node
			n.Take() // the computation of the attempt that fails
			n.gen.computing, n.gen.fatal = false, fatal
			n.beginClosing(time.Now(), &step.Verdict{Fatal: fatal})
			if overtaken {
				n.GroupDown(time.Now(), n.gen.name, view.Cause{Reason: fatal.Error(), Fatal: true})
			}
			var saved []uint64
			for f.exit == nil {
				for _, e := range n.out {
					if s, ok := e.(Save); ok {
						saved = append(saved, s.Snapshot.Transition)
					}
				}
				f.turn()
			}
			if _, ok := errors.AsType[*step.FatalError](f.exit.Err); !ok || f.exit.Err.Error() != fatal.Error() {
				t.Errorf("%v, overtaken %v: the node exits with %v", fatal, overtaken, f.exit.Err)
			}
			if slices.Equal(saved, []uint64{3}) != (fatal == changed) {
				t.Errorf("%v, overtaken %v: the node saves the versions %v", fatal, overtaken, saved)
			}
		}
	}
}
