package bench

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
)

// group is a rank's part in a group of package rpc, with one op at a time.
type group struct {
	g    *rpc.Group
	seq  uint64
	done chan outcome // of the op in progress
	down chan allreduce.ClosingNote

	algorithm allreduce.Algorithm // that the next ops request
}

type outcome struct {
	headers [][]byte // valid until the next op
	total   uint64
}

// setupTimeout is the time for the ranks of a world to connect.
const setupTimeout = 10 * time.Second

// rankName is a rank's name in its group, and in errors about it.
func rankName(rank int) string { return fmt.Sprintf("rank %d", rank) }

// openGroup starts a group on a server of this rank.
func openGroup(s *rpc.Server, o *openRequest, ranks []addresses, config *tls.Config) *group {
	g := &group{done: make(chan outcome, 1), down: make(chan allreduce.ClosingNote, 1)}
	cfg := rpc.GroupConfig{
		Group:        allreduce.GroupConfig{Config: allreduce.Config{Rank: o.Rank, World: o.World, Fence: allreduce.Fence(o.Fence)}},
		SetupTimeout: setupTimeout, TLS: config,
		Done: func(_ uint64, headers [][]byte, total uint64, _ []float32) { g.done <- outcome{headers, total} },
		Down: func(note allreduce.ClosingNote) { g.down <- note },
	}
	for rank, a := range ranks {
		cfg.Group.Names = append(cfg.Group.Names, rankName(rank))
		cfg.Addrs = append(cfg.Addrs, a.Group)
	}
	g.g = rpc.StartGroup(s, cfg)
	return g
}

// do performs the next op. If the op is Open, give declares it ready.
func (g *group) do(ctx context.Context, op func(seq uint64) allreduce.Op, give func(ready func(lo, hi int), head func([]byte))) (outcome, error) {
	g.seq++
	next := op(g.seq)
	next.Algorithm = g.algorithm
	g.g.Start(next)
	if next.Open {
		give(g.g.Ready, g.g.Head)
	}
	select {
	case o := <-g.done:
		return o, nil
	case note := <-g.down:
		g.down <- note // for the next call
		return outcome{}, noteError(note)
	case <-ctx.Done():
		g.close()
		return outcome{}, context.Cause(ctx)
	}
}

// barrier returns when all ranks have called it.
func (g *group) barrier(ctx context.Context) error {
	_, err := g.do(ctx, func(seq uint64) allreduce.Op { return allreduce.Op{Seq: seq} }, nil)
	return err
}

// sent returns the bytes of payload sent so far.
func (g *group) sent() uint64 { return g.g.Progress().BytesOut }

// over returns the transports of the links.
func (g *group) over() (all []rpc.Transport) {
	for _, p := range g.g.Progress().Peers {
		if p.Up {
			all = append(all, p.Transport)
		}
	}
	return all
}

// close ends the group. After it the vectors of an op in progress are free.
func (g *group) close() {
	g.g.Close(allreduce.Orderly, "", "the measurement is over")
	g.g.Wait()
}

// noteError returns the error for an op whose group has ended.
func noteError(note allreduce.ClosingNote) error {
	if note.Blame == "" {
		return errors.New(note.Reason + " (reported by " + note.By + ")")
	}
	return fmt.Errorf("%s lost %s: %s", note.By, note.Blame, note.Reason)
}
