package rpc

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// rememberedEnds is the number of ended groups that a registry remembers, so that a late member gets the closing note at once.
const rememberedEnds = 16

// registry holds the groups of a server, keyed by fence.
type registry struct {
	mu      sync.Mutex
	closed  bool
	groups  map[allreduce.Fence]*Group
	ended   []ending         // the last ones, the oldest first
	changed notify.Broadcast // groups, ended or closed have changed
}

// ending is the closing note of a group.
type ending struct {
	fence allreduce.Fence
	note  allreduce.ClosingNote
}

// add adds a group. It returns false if the server is closed, and panics if there is a group of the same view.
func (r *registry) add(g *Group) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	fence := g.cfg.Group.Config.Fence
	if r.groups[fence] != nil {
		panic("rpc: two groups of view " + fence.String())
	}
	if r.closed {
		return false
	}
	r.groups[fence] = g
	r.changed.Send()
	return true
}

// remove removes a group and keeps its closing note.
func (r *registry) remove(g *Group) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fence := g.cfg.Group.Config.Fence
	if r.groups[fence] != g {
		return
	}
	delete(r.groups, fence)
	if len(r.ended) == rememberedEnds {
		r.ended = append(r.ended[:0], r.ended[1:]...)
	}
	r.ended = append(r.ended, ending{fence, g.note})
	r.changed.Send()
}

// forget drops the closing note of a group, so that a stream for its fence waits for another group.
func (r *registry) forget(fence allreduce.Fence) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = slices.DeleteFunc(r.ended, func(e ending) bool { return e.fence == fence })
}

// close makes add reject further groups, and returns the current ones.
func (r *registry) close() []*Group {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.closed = true
	r.changed.Send()
	return slices.Collect(maps.Values(r.groups))
}

// wait returns the group with this fence, or its closing note. Both are nil if the group has not appeared within limit, if
// ctx has ended, or if the server is closed.
func (r *registry) wait(ctx context.Context, fence allreduce.Fence, limit time.Duration) (*Group, *allreduce.ClosingNote) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		g, note, changed := r.find(fence)
		if changed == nil || !notify.Wait(ctx, changed, 0) {
			return g, note
		}
	}
}

// find checks once. changed is nil if waiting is pointless.
func (r *registry) find(fence allreduce.Fence) (g *Group, note *allreduce.ClosingNote, changed <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.groups[fence]; g != nil {
		return g, nil, nil
	}
	for i := range r.ended {
		if r.ended[i].fence == fence {
			n := r.ended[i].note
			return nil, &n, nil
		}
	}
	if r.closed {
		return nil, nil, nil
	}
	return nil, nil, r.changed.Next()
}
