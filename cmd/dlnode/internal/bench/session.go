package bench

import (
	"context"
	"crypto/tls"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/net/mutualtls"
	"github.com/dlnode/dlnode/internal/sys/cores"
)

// session is a worker's part in one world.
type session struct {
	open    *openRequest
	threads int
	tls     *tls.Config
	server  *rpc.Server // for the group
	rings   map[Kind]*ringEnd
	at      addresses   // of server and rings
	group   *group      // nil before join
	drill   *step.Drill // for the size that was measured last; nil at first
	size    int         // of drill
}

// ringEnd is a socket ring with its listener.
type ringEnd struct {
	l      net.Listener
	remove func()
	ring   *socketRing // nil before join
}

// openSession starts to listen for the other ranks.
func openSession(w *worker, o *openRequest) (*session, error) {
	if o.World < 2 || o.Rank < 0 || o.Rank >= o.World || len(o.Fence) != len(allreduce.Fence{}) {
		return nil, fmt.Errorf("invalid request: rank %d of %d, fence of %d bytes", o.Rank, o.World, len(o.Fence))
	}
	s := &session{open: o, threads: w.cfg.Threads, rings: map[Kind]*ringEnd{}}
	var err error
	if s.tls = w.cfg.TLS; s.tls == nil && len(o.Secret) > 0 {
		if s.tls, err = mutualtls.Config(o.Secret); err != nil {
			return nil, err
		}
	}
	l, err := net.Listen("tcp", net.JoinHostPort(w.host, "0"))
	if err != nil {
		return nil, err
	}
	s.server = rpc.Serve(rpc.ServerConfig{Listener: l, Local: o.Local, GroupWait: setupTimeout, TLS: s.tls, Log: w.cfg.Log})
	s.at = addresses{s.server.Addr(), map[Kind]string{}}
	for _, kind := range []Kind{TCP, Unix} {
		if kind == Unix && !o.Unix {
			continue
		}
		e := &ringEnd{}
		if e.l, e.remove, err = listenRing(string(kind), w.host); err != nil {
			s.close()
			return nil, err
		}
		s.rings[kind], s.at.Rings[kind] = e, e.l.Addr().String()
	}
	return s, nil
}

// join connects to the other ranks.
func (s *session) join(ctx context.Context, ranks []addresses) error {
	if len(ranks) != s.open.World || s.group != nil {
		return fmt.Errorf("invalid request: wrong number of addresses (%d for world size %d), or this worker has already joined", len(ranks), s.open.World)
	}
	right := ranks[(s.open.Rank+1)%s.open.World]
	for _, kind := range slices.Sorted(maps.Keys(s.rings)) { // in the same order on all ranks
		var err error
		e := s.rings[kind]
		if e.ring, err = openRaw(ctx, e.l, s.open, right.Rings[kind]); err != nil {
			return err
		}
	}
	s.group = openGroup(s.server, s.open, ranks, s.tls)
	return s.group.barrier(ctx)
}

// measure performs a measureRequest.
func (s *session) measure(ctx context.Context, m *measureRequest) (*measured, error) {
	if s.group == nil {
		return nil, errNoWorld
	}
	if m.Elements < 1 || m.Elements > allreduce.DefaultMaxElements || m.Ops < 1 || m.Warm < 0 {
		return nil, fmt.Errorf("invalid request: got %d operations on %d elements, expected at least 1 operation on 1 to %d elements", m.Ops, m.Elements, allreduce.DefaultMaxElements)
	}
	if err := CheckAlgorithm(m.Algorithm, s.open.World); err != nil {
		return nil, fmt.Errorf("invalid request: %w", err)
	}
	s.group.algorithm = m.Algorithm
	op, sent := s.trainOp, s.group.sent
	switch e := s.rings[m.Kind]; {
	case m.Kind == Train:
		s.prepare(m.Elements)
	case m.Kind == Bare:
		s.prepare(m.Elements)
		op = s.bareOp
	case e == nil:
		return nil, fmt.Errorf("this process group has no socket ring of kind %q", m.Kind)
	default:
		op = func(ctx context.Context) (time.Duration, error) { return e.ring.do(ctx, 4*m.Elements) }
		sent = func() uint64 { return e.ring.total }
	}
	for range m.Warm {
		if _, err := op(ctx); err != nil {
			return nil, err
		}
	}
	if err := s.group.barrier(ctx); err != nil {
		return nil, err
	}
	r := &measured{Times: make([]time.Duration, m.Ops)}
	cpu, bytes := cores.CPUTime(), sent()
	for i := range r.Times {
		var err error
		if r.Times[i], err = op(ctx); err != nil {
			return nil, err
		}
	}
	r.CPU = cores.CPUTime() - cpu
	used := s.group.g.Algorithm()                // the barrier may use another one
	if err := s.group.barrier(ctx); err != nil { // after all frames, so that they are counted
		return nil, err
	}
	r.Bytes = sent() - bytes
	if m.Kind.reduces() {
		r.Digest, r.Over = digest(s.drill.Mean()), s.group.over()
		r.Used = used
	}
	return r, nil
}

// prepare makes a drill for a size.
func (s *session) prepare(elements int) {
	if s.drill != nil && s.size == elements {
		return
	}
	s.drop()
	s.drill, s.size = step.NewDrill(s.open.Rank, s.open.World, elements, s.threads), elements
}

func (s *session) drop() {
	if s.drill != nil {
		s.drill.Close()
		s.drill = nil
	}
}

// trainOp performs the all-reduce of a step, from the gradient to its mean.
func (s *session) trainOp(ctx context.Context) (time.Duration, error) {
	start := time.Now()
	o, err := s.group.do(ctx, s.drill.Op, s.drill.Give)
	if err == nil {
		err = s.drill.Judge(o.headers, o.total)
	}
	return time.Since(start), err
}

// bareOp performs only the group's part of it, from integers to the mean.
func (s *session) bareOp(ctx context.Context) (time.Duration, error) {
	s.drill.Round()
	start := time.Now()
	_, err := s.group.do(ctx, s.drill.Bare, nil)
	return time.Since(start), err
}

// digest returns a checksum of a result.
func digest(v []float32) uint32 { return crc32.ChecksumIEEE(floats.Values{Float32: v}.Bytes()) }

// close leaves the world. No measurement may be in progress.
func (s *session) close() {
	if s.group != nil {
		s.group.close()
	}
	s.server.Close()
	for _, e := range s.rings {
		if e.ring != nil {
			e.ring.close()
		}
		e.l.Close() // an error means that it was closed before
		e.remove()
	}
	s.drop()
}
