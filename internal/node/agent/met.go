package agent

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// Peers is what a node knows of the other nodes. After a restart, the node uses it to find them, and to tell whether
// they have a later state.
type Peers struct {
	Addrs  []string    `json:",omitempty"` // gossip addresses of the live nodes
	Memory view.Memory `json:",omitzero"`
}

const (
	metInterval   = time.Second      // between two checks of the other nodes
	progressAfter = 10 * time.Second // between two calls of Config.Met if only the peers' state version has changed
)

// reportPeers calls Config.Met until ctx ends.
func (a *agent) reportPeers(ctx context.Context) {
	last, calledAt := Peers{Memory: a.cfg.Earlier.Memory}, time.Now()
	for ; ctx.Err() == nil; notify.Wait(ctx, nil, metInterval) {
		now := Peers{a.gossip.Others(), *cmp.Or(a.memory.Load(), &last.Memory)}
		was, is := last.Memory, now.Memory
		moved := !slices.Equal(now.Addrs, last.Addrs)
		timed := is.Ahead.ID != "" && is.VersionTime > 0 && was.VersionTime == 0
		advanced := is.Ahead.Transition != was.Ahead.Transition && (was.Ahead.ID == "" || time.Since(calledAt) >= progressAfter)
		if moved || timed || advanced {
			last, calledAt = now, time.Now()
			a.cfg.Met(now)
		}
	}
}
