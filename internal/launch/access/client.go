package access

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/mutualtls"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/sys/socket"
	"github.com/dlnode/dlnode/train"
)

// TLS returns the configuration for the certificates, or nil if there are none. Certificate reloads are logged to log, which may be nil.
func (c Credentials) TLS(log *slog.Logger) (*tls.Config, error) {
	if c.Cert == "" && c.Key == "" && c.CA == "" {
		return nil, nil
	}
	if c.Cert == "" || c.Key == "" || c.CA == "" {
		return nil, run.Invalid("--tls-cert, --tls-key and --tls-ca must be given together")
	}
	if err := CheckPrivate("--tls-key", c.Key); err != nil {
		return nil, err
	}
	files := &mutualtls.Files{Certificate: c.Cert, Key: c.Key, Authorities: c.CA}
	if log != nil {
		files.Changed = func(err error) {
			if err != nil {
				log.Warn("cannot reload the TLS certificates; the previous ones stay in use", "err", err)
				return
			}
			log.Info("new connections use the new certificates")
		}
	}
	config, err := files.Config()
	if err != nil {
		return nil, run.Invalid("--tls-cert: %w", err)
	}
	return config, nil
}

// ClientConfig returns the configuration of a client for nodes with the same certificates or the same secret.
func (c Credentials) ClientConfig() (rpc.ClientConfig, error) {
	cfg := rpc.ClientConfig{TrustUser: true}
	secrets, err := c.Secrets()
	if err != nil {
		return cfg, err
	}
	if cfg.TLS, err = c.TLS(nil); cfg.TLS == nil && err == nil && len(secrets) > 0 {
		cfg.TLS, err = mutualtls.Config(secrets...)
	}
	return cfg, err
}

// A Client calls nodes.
type Client struct{ *rpc.Client }

// Client returns a client with the credentials. The caller closes it.
func (c Credentials) Client() (Client, error) {
	config, err := c.ClientConfig()
	if err != nil {
		return Client{}, err
	}
	return Client{rpc.NewClient(config)}, nil
}

// RejectedError reports that a node belongs to a cluster with another secret, or with a job that this program cannot train.
type RejectedError struct{ Err error }

func (e RejectedError) Error() string { return e.Err.Error() }
func (e RejectedError) Unwrap() error { return e.Err }

// NodeStatus returns the status of the node at an address.
func (c Client) NodeStatus(ctx context.Context, addr string) (*train.Status, error) {
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return nil, run.Invalid("%q is not a node address: expected host:port, such as %s (a node logs it as grpc=)", addr, net.JoinHostPort(strings.Trim(addr, "[]"), GRPCPort))
	}
	b, err := c.Status(ctx, addr)
	var network string // advice
	if kind := wire.KindOf(err); kind == wire.Unreachable || kind == wire.Timeout {
		network = socket.Local.ConnectAdvice(wire.Reason(err))
	}
	switch {
	case network != "":
		return nil, fmt.Errorf("%w. %s", err, network)
	case wire.KindOf(err) == wire.Refused:
		return nil, RejectedError{fmt.Errorf("%w (the cluster's secret comes from --secret-file or DLNODE_SECRET)", err)}
	case wire.KindOf(err) == wire.Unreachable:
		return nil, fmt.Errorf("%w (use the port of --grpc, which a node logs as grpc=, not the --bind port)", err)
	case err != nil:
		return nil, err
	}
	s := &train.Status{}
	if err := json.Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("cannot read the status of %s: %w", addr, err)
	}
	return s, nil
}
