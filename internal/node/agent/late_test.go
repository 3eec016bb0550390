package agent

import (
	"context"
	"errors"
	"testing"

	"github.com/dlnode/dlnode/internal/net/view"
)

func TestALateNodeEndsAlthoughTheLastFactIsOutdated(t *testing.T) {
	t.Parallel()
	run := [32]byte{1}
	finished := view.Fact{ID: "a", Trajectory: run, Transition: 9, Finished: true}
	outdated := view.Fact{ID: "b", Trajectory: run, Transition: 5}
	for _, exits := range [][]view.Fact{{finished, outdated}, {outdated, finished}} {
		ctx, interrupt := context.WithCancelCause(t.Context())
		a := &agent{interrupt: interrupt, peers: newPeerData(nil, nil), server: &server{}}
		a.cfg.Joined = &Joined{Invitation: Invitation{Run: run}}
		a.peers.up(outdated)
		for i, gone := range exits {
			a.peers.down(gone)
			a.endIfTooLate(gone)
			if ended := errors.Is(context.Cause(ctx), ErrTooLate); ended != (i == 1) {
				t.Errorf("after exit %d, that of %s: ended is %v", i+1, gone.ID, ended)
			}
		}
	}
}
