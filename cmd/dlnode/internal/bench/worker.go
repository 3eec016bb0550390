package bench

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// WorkerConfig configures a worker.
type WorkerConfig struct {
	Listener net.Listener // for the conductor; measurements use further free ports of the same address
	Threads  int          // for an op
	Program  string       // version of dlnode
	Kernels  string       // names of the kernels' instruction sets
	TLS      *tls.Config  // for all calls; nil means plain TCP
	Log      *slog.Logger
}

// Work runs a worker until ctx ends.
func Work(ctx context.Context, cfg WorkerConfig) error {
	host, _, err := net.SplitHostPort(cfg.Listener.Addr().String())
	if err != nil {
		return err
	}
	w := &worker{cfg: cfg, host: host, turn: make(chan struct{}, 1)}
	if w.far, err = listenFar(net.JoinHostPort(host, "0")); err != nil {
		return err
	}
	server := rpc.Serve(rpc.ServerConfig{Listener: cfg.Listener, TLS: cfg.TLS, Log: cfg.Log, AnswerTimeout: longestAnswer, Handlers: rpc.Handlers{
		Deliver: w.deliver, Fetch: w.far.fetch,
		Ping: func(context.Context, uint64) ([]byte, error) { return nil, nil },
	}})
	<-ctx.Done()
	server.Close() // also ends all calls in progress
	w.leave()
	w.far.close()
	return nil
}

// worker answers one request at a time.
type worker struct {
	cfg  WorkerConfig
	host string
	far  *farEnd
	turn chan struct{} // holds a token while a request is being answered

	session *session // the current world; nil if there is none
}

// deliver answers a request.
func (w *worker) deliver(ctx context.Context, e wire.Envelope) ([]byte, error) {
	var r request
	if err := json.Unmarshal(e.Payload, &r); err != nil {
		return nil, fmt.Errorf("reading a benchmark request: %w", err)
	}
	select {
	case w.turn <- struct{}{}:
		defer func() { <-w.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	reply, err := w.answer(ctx, r)
	if err != nil {
		w.cfg.Log.Error("a request failed", "err", err)
		return nil, err
	}
	return json.Marshal(reply)
}

var errNoWorld = errors.New("invalid request: this worker has not joined a process group")

func (w *worker) answer(ctx context.Context, r request) (any, error) {
	switch {
	case r.Hello != nil:
		return helloReply{about{w.cfg.Program, w.cfg.Threads, runtime.NumCPU(), w.cfg.Kernels}, w.far.addr()}, nil
	case r.Open != nil:
		w.leave()
		s, err := openSession(w, r.Open)
		if err != nil {
			return nil, err
		}
		w.session = s
		return s.at, nil
	case r.Link != nil:
		return measureLink(ctx, r.Link, w.cfg.TLS)
	case w.session == nil:
		return nil, errNoWorld
	case r.Join != nil:
		return struct{}{}, w.session.join(ctx, r.Join.Ranks)
	case r.Measure != nil:
		return w.session.measure(ctx, r.Measure)
	case r.Close != nil:
		w.leave()
		return struct{}{}, nil
	}
	return nil, errors.New("empty request")
}

// leave closes the current world, if there is one.
func (w *worker) leave() {
	if w.session != nil {
		w.session.close()
		w.session = nil
	}
}

// listenRing listens for the left neighbor in a socket ring. remove deletes the directory of a unix socket.
func listenRing(network, host string) (l net.Listener, remove func(), err error) {
	if network == "tcp" {
		l, err = net.Listen("tcp", net.JoinHostPort(host, "0"))
		return l, func() {}, err
	}
	dir, err := os.MkdirTemp("", "dlnode-bench-")
	if err != nil {
		return nil, nil, err
	}
	remove = func() { files.RemoveAll(dir) } // an empty directory
	if l, err = net.Listen("unix", filepath.Join(dir, "ring")); err != nil {
		remove()
	}
	return l, remove, err
}
