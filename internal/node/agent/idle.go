package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/train/report"
)

// ServeIdle answers "dlnode status" at cfg.GRPC until stop is called, for a process in which no node runs: it loads its data, or waits
// for a run. Of cfg it uses the name, the address, the credentials and the log. answer serves payloads; if it is nil,
// all other calls are rejected.
func ServeIdle(
	cfg Config, job, state string, waiting func() string, answer func(rpc.PartRequest) ([]byte, error),
) (stop func(), err error) {
	if cfg, err = cfg.withTLS(); err != nil {
		return nil, err
	}
	addr, err := anyAddr(cluster.Bracket(cfg.GRPC))
	if err != nil {
		return nil, &run.ConfigError{Err: fmt.Errorf("invalid gRPC address %q: expected host:port", cfg.GRPC)}
	}
	l, err := listenOn(addr)
	if err != nil {
		return nil, listenError(addr, err)
	}
	self, since := report.Ready{Node: cfg.Gossip.Name, PID: os.Getpid(), GRPC: l.Addr().String()}, time.Now()
	return rpc.Serve(rpc.ServerConfig{Listener: l, TLS: cfg.TLS, TrustUser: true, Log: cfg.Log, Handlers: rpc.Handlers{
		Status: func(context.Context) ([]byte, error) {
			return json.Marshal(report.Status{Ready: self, Job: job, State: state, Since: since, Progress: report.Progress{Node: self.Node, Waiting: waiting()}})
		},
		Part: func(_ context.Context, r rpc.PartRequest) ([]byte, error) {
			if answer != nil {
				return answer(r)
			}
			return nil, fmt.Errorf("the node there is %s", state)
		},
	}}).Close, nil
}
