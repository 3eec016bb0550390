package agent

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/node/swarm"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// server handles the calls of other nodes and of "dlnode status". Each handler runs on a goroutine of its own. Handlers may use
// the fields of agent that start sets, but only if running returns nil.
type server struct {
	agent  *agent
	rpc    *rpc.Server                   // nil before serve
	pong   atomic.Pointer[pong]          // nil before there is a Host
	status atomic.Pointer[report.Status] // nil before there is anything to report
	exited atomic.Bool                   // the Host has exited, or the node gave up looking for data
	data   sharedData

	unserved atomic.Bool // see serveData

	start   func() *swarm.State         // see agent.cutStart
	copying atomic.Pointer[swarm.State] // the initial state, while this node copies it

	scoring atomic.Pointer[Scoring] // nil until the node takes part in scoring the final model

	stopped       atomic.Pointer[StopReply] // nil until this node has completed the stop of its run
	stopAwaited   atomic.Bool               // a caller of RequestStop has been told to ask again
	stopConfirmed notify.Signal             // a caller has got the completed stop

	relaying sync.Mutex // see completeStatus

	invitation func() Invitation // see firstInvitation
	invited    chan struct{}     // closed when the first machine asks to join
}

// pong is the answer to pings, as of the last event.
type pong struct {
	view.Pong
	group *rpc.Group // of the running view, whose progress belongs to the answer; nil if there is none

	shards shard.Range // that this node owns, and lends from
}

// errStarting answers calls that come too early. Callers try again.
var errStarting = errors.New("starting")

func newServer(a *agent) *server {
	open := func() (*dataset.Share, error) { return a.task.Share(a.ctx) }
	s := &server{agent: a, data: sharedData{open: open, busy: make(chan struct{}, 1)}, invited: make(chan struct{})}
	s.stopConfirmed = notify.NewSignal()
	s.start, s.invitation = sync.OnceValue(a.cutStart), sync.OnceValue(s.firstInvitation)
	return s
}

func (s *server) serve(l net.Listener, protection *tls.Config, log *slog.Logger) {
	s.rpc = rpc.Serve(rpc.ServerConfig{
		Listener: l, TLS: protection, TrustUser: true, Local: s.agent.cfg.Transport,
		Generation: s.generation, Stretch: s.agent.stretch, Log: log,
		Handlers: rpc.Handlers{
			Deliver: s.onDeliver, Ping: s.onPing, Describe: s.onDescribe,
			Status: s.onStatus, Part: s.onPart, Follow: s.onFollow,
		},
	})
}

// setPong renews the answer to pings. The first call makes the server accept all other calls, too.
func (s *server) setPong(h *replica.Host, group *rpc.Group) {
	s.pong.Store(&pong{h.Pong(), group, h.Node().Shards()})
}

func (s *server) running() error {
	if s.pong.Load() == nil {
		return errStarting
	}
	return nil
}

// generation is sent with each rejection.
func (s *server) generation() uint64 {
	if p := s.pong.Load(); p != nil {
		return p.Generation
	}
	return 0
}

func (s *server) onDeliver(_ context.Context, e wire.Envelope) ([]byte, error) {
	if string(e.Payload) == stopMessage {
		return s.onStop(e.Trajectory)
	}
	if err := s.running(); err != nil {
		return nil, err
	}
	m, err := replica.Admit(s.agent.task, e)
	if err != nil {
		return nil, err
	}
	s.agent.queue.post(func() { s.agent.host.Receive(m) })
	return nil, nil
}

func (s *server) onPing(_ context.Context, incarnation uint64) ([]byte, error) {
	p := s.pong.Load()
	switch {
	case p == nil:
		return nil, errStarting
	case s.exited.Load():
		return nil, replica.ErrGone
	}
	var link wire.GroupProgress
	if p.group != nil {
		link = p.group.Progress()
	}
	pong := p.Pong
	pong.Named = s.agent.named.Load()
	return replica.AnswerPing(pong, incarnation, s.agent.Signs(), link)
}

func (s *server) onDescribe(context.Context) ([]byte, error) {
	if err := s.running(); err != nil {
		return nil, err
	}
	return json.Marshal(s.agent.task.Identity())
}

// onFollow gives a learner a piece of the state. The Host may answer later, when there is something new.
func (s *server) onFollow(ctx context.Context, r wire.FollowRequest) (wire.Piece, error) {
	if err := s.running(); err != nil {
		return wire.Piece{}, err
	}
	type reply struct {
		piece wire.Piece
		err   error
	}
	replies := make(chan reply, 1)
	s.agent.queue.post(func() {
		s.agent.host.ServeLearner(r, func(p wire.Piece, err error) { replies <- reply{p, err} })
	})
	select {
	case r := <-replies:
		return r.piece, r.err
	case <-ctx.Done():
		return wire.Piece{}, context.Cause(ctx)
	case <-s.agent.ctx.Done():
		return wire.Piece{}, replica.ErrGone
	}
}
