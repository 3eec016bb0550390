package rpc

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"maps"
	"slices"

	"github.com/dlnode/dlnode/allreduce"
)

// RingConfig configures one member of a [Ring].
type RingConfig struct {
	Self    string            // the name of this member
	Members map[string]string // the address of each member's [Server] by its name, Self included
	TLS     *tls.Config       // for connecting to the other members; nil means no TLS
}

// A Ring is a [Group] with blocking calls, which sums by the algorithm [allreduce.Ring]. All members must make the same
// calls in the same order, each from one goroutine at a time.
//
// After the first error, every call fails. Close the ring, and start another with the members that remain. Some of them
// may have completed the call that has failed on the others. New rings fail too, until the gossip of every member has
// removed a dead one, which takes a few seconds.
type Ring struct {
	group       *Group
	rank, world int
	seq         uint64        // of the last op
	headers     chan [][]byte // has the headers of an op when it is complete
}

// StartRing starts a ring, and returns at once. Ranks are in the order of the names. The other members must start a
// ring with the same Members within about two seconds, or else the first call fails. StartRing panics if Self is not a
// member, or if s has a ring of these members that has not been closed.
func StartRing(s *Server, cfg RingConfig) *Ring {
	names := slices.Sorted(maps.Keys(cfg.Members))
	r := &Ring{rank: slices.Index(names, cfg.Self), world: len(names), headers: make(chan [][]byte, 1)}
	if r.rank < 0 {
		panic(fmt.Sprintf("rpc: %q is not among the members %q", cfg.Self, names))
	}
	addrs := make([]string, len(names))
	for rank, name := range names {
		addrs[rank] = cfg.Members[name]
	}
	view := sha256.Sum256(fmt.Appendf(nil, "%q %q", names, addrs))
	rank := allreduce.Config{
		Rank: r.rank, World: r.world, Fence: allreduce.Fence(view[:]),
		MaxHeader: MaxGathered, SplitHeaders: true,
	}
	r.group = StartGroup(s, GroupConfig{
		Group: allreduce.GroupConfig{Config: rank, Names: names},
		Addrs: addrs,
		TLS:   cfg.TLS,
		Done:  func(_ uint64, headers [][]byte, _ uint64, _ []float32) { r.headers <- headers },
		Down:  func(allreduce.ClosingNote) {},
	})
	return r
}

// Rank returns the position of this member in the ring, from 0.
func (r *Ring) Rank() int { return r.rank }

// World returns the number of members.
func (r *Ring) World() int { return r.world }

// AllReduce sums op.Vec over all members, and converts the sum to op.Out with op.Finish. It overwrites op.Vec, and sets
// op.Seq and op.Algorithm itself. op must not be Open.
//
// A member that crashes makes the call fail at once. One that freezes makes it wait until ctx ends.
func (r *Ring) AllReduce(ctx context.Context, op allreduce.Op) error {
	_, err := r.run(ctx, op)
	return err
}

// MaxGathered is the most bytes that a member may pass to [Ring.AllGather].
const MaxGathered = 1 << 30

// AllGather returns the bytes of each member, by rank. They are valid until the next call. It fails like AllReduce.
// With no bytes, it is a barrier.
func (r *Ring) AllGather(ctx context.Context, own []byte) ([][]byte, error) {
	return r.run(ctx, allreduce.Op{Header: own})
}

func (r *Ring) run(ctx context.Context, op allreduce.Op) (headers [][]byte, err error) {
	r.seq++
	op.Seq, op.Algorithm = r.seq, allreduce.Ring
	r.group.Start(op)
	select {
	case headers = <-r.headers:
		return headers, nil
	case <-r.group.ended:
	case <-ctx.Done():
		r.group.Close(allreduce.Broken, "", context.Cause(ctx).Error())
		r.group.Wait()
	}
	select {
	case headers = <-r.headers: // the op was complete before the group ended
		return headers, nil
	default:
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	note := r.group.note
	if note.Blame != "" {
		return nil, fmt.Errorf("rpc: the ring has ended because of member %s: %s", note.Blame, note.Reason)
	}
	return nil, fmt.Errorf("rpc: member %s has ended the ring: %s", note.By, note.Reason)
}

// Close ends the ring on all members, and waits until its links are closed. It is idempotent.
//
// It also aborts a call that has returned here, but that slower members are still in. A barrier before Close keeps them
// from repeating the last step.
func (r *Ring) Close() {
	r.group.Close(allreduce.Broken, "", "it was closed")
	r.group.Wait()
	r.group.server.groups.forget(r.group.cfg.Group.Config.Fence) // the same members may start another ring
}
