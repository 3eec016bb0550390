package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/experimental"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/gate"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/sys/samehost"
)

// Handlers serve calls, each on its own goroutine. ctx is canceled when the caller gives up. A returned error reaches the
// caller as Rejected, with its text. A nil handler rejects every call.
type Handlers struct {
	Deliver  func(ctx context.Context, e wire.Envelope) (receipt []byte, err error)
	Ping     func(ctx context.Context, incarnation uint64) (payload []byte, err error) // must not wait for training
	Describe func(ctx context.Context) (payload []byte, err error)
	Status   func(ctx context.Context) (json []byte, err error)
	Fetch    func(ctx context.Context, r FetchRequest) (blob []byte, err error)        // blob must not change afterwards
	Part     func(ctx context.Context, r PartRequest) (blob []byte, err error)         // likewise; fs.ErrNotExist if the node does not have it
	Follow   func(ctx context.Context, r wire.FollowRequest) (p wire.Piece, err error) // likewise
}

// ServerConfig configures a Server.
type ServerConfig struct {
	Listener   net.Listener // closed by the Server
	Handlers   Handlers
	Generation func() uint64 // sent with rejections; must not block; nil means 0
	Local      Transport     // fastest transport allowed for links to nodes on this host
	GroupWait  time.Duration // how long an incoming stream waits for its group to start; 0 means 2 s

	// Stretch lengthens GroupWait by the present load. It must not block; nil means no change.
	Stretch func(time.Duration) time.Duration

	ConnectTimeout time.Duration // from connecting to the first call; 0 means 5 s
	AnswerTimeout  time.Duration // for receiving a request, for handling it, and for the caller to read more; 0 means 10 s
	PingIdle       time.Duration // keepalive interval of idle connections, at least 1 s; 0 means 1 minute

	TLS       *tls.Config  // nil means plain TCP
	TrustUser bool         // Unix socket clients of the same user or root skip TLS; other users are rejected
	Log       *slog.Logger // nil disables logging
}

// Server serves calls from other nodes and passes incoming link streams to their groups.
type Server struct {
	cfg      ServerConfig
	grpc     *grpc.Server
	groups   registry
	parts    *dataCalls // calls for data
	rejected *gate.Log
	open     context.Context // ended by shut, before gRPC stops
	shut     context.CancelFunc
	screen   *gate.TLSListener // nil without TLS
	serving  sync.WaitGroup    // goroutines that accept connections
	once     sync.Once
}

// Serve starts serving on cfg.Listener. It panics without a listener.
func Serve(cfg ServerConfig) *Server {
	if cfg.Listener == nil {
		panic("rpc: a server needs a listener")
	}
	cfg.GroupWait = cmp.Or(cfg.GroupWait, 2*time.Second)
	if cfg.Stretch == nil {
		cfg.Stretch = func(d time.Duration) time.Duration { return d }
	}
	cfg.ConnectTimeout = cmp.Or(cfg.ConnectTimeout, 5*time.Second)
	cfg.AnswerTimeout = cmp.Or(cfg.AnswerTimeout, 10*time.Second)
	cfg.PingIdle = cmp.Or(cfg.PingIdle, time.Minute)
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	s := &Server{cfg: cfg, groups: registry{groups: map[allreduce.Fence]*Group{}}, parts: newDataCalls(partCalls, partGrace), rejected: gate.NewLog(cfg.Log)}
	s.open, s.shut = context.WithCancel(context.Background())
	answers := &service{server: s}
	s.grpc = grpc.NewServer(append(answers.limits(),
		grpc.Creds(acceptCredentials{newCredentials(cfg.TLS, cfg.Local, cfg.TrustUser, nil), s}),
		grpc.ForceServerCodecV2(newCodec()),
		grpc.InitialWindowSize(streamWindow), grpc.InitialConnWindowSize(connWindow),
		grpc.ReadBufferSize(wireBuffer), grpc.WriteBufferSize(wireBuffer),
		experimental.BufferPool(bulkPool),
		grpc.MaxRecvMsgSize(maxMessage), grpc.MaxSendMsgSize(maxMessage),
		grpc.WaitForHandlers(true),
	)...)
	nodepb.RegisterNodeServer(s.grpc, answers)
	if cfg.Local != TCP {
		if local := samehost.Listen(cfg.Listener); local != nil {
			s.serving.Go(func() { s.serve(local) })
		}
	}
	callers := cfg.Listener
	if cfg.TLS != nil {
		s.screen = gate.NewTLSListener(cfg.Listener, s.rejected, min(cfg.ConnectTimeout, firstByteTimeout))
		callers = s.screen
	}
	s.serving.Go(func() { s.serve(callers) })
	return s
}

// firstByteTimeout is how long a client may take to start the TLS handshake.
const firstByteTimeout = 2 * time.Second

func (s *Server) serve(l net.Listener) {
	if err := s.grpc.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
		s.cfg.Log.Error("no longer accepting calls", "addr", l.Addr(), "err", err)
	}
}

// Addr returns the address that the server listens on.
func (s *Server) Addr() string { return s.cfg.Listener.Addr().String() }

// Close ends all groups, closes the listener and all connections, and returns when every goroutine of the server and its
// groups has ended. It is idempotent, and must not be called from a callback.
func (s *Server) Close() {
	for _, g := range s.groups.close() {
		g.Close(allreduce.Broken, "", "the node is shutting down")
		g.Wait()
	}
	s.shut()
	s.once.Do(s.grpc.Stop)
	s.serving.Wait()
	if s.screen != nil {
		s.screen.Wait()
	}
}
