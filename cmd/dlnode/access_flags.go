package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/mutualtls"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/train"
)

// accessFlags are the flags of a command that calls nodes.
type accessFlags struct {
	secretFile string
	certs      certFlags
}

func (f *accessFlags) add(c *cobra.Command) {
	c.Flags().StringVar(&f.secretFile, "secret-file", "", secretFileUsage)
	f.certs.add(c)
}

// clientConfig returns the configuration of a client for nodes with the same certificates or the same secret.
func (m *Main) clientConfig(f accessFlags) (rpc.ClientConfig, error) {
	cfg := rpc.ClientConfig{TrustUser: true}
	secrets, err := m.secrets(f.secretFile)
	if err != nil {
		return cfg, err
	}
	if cfg.TLS, err = f.certs.config(nil); cfg.TLS == nil && err == nil && len(secrets) > 0 {
		cfg.TLS, err = mutualtls.Config(secrets...)
	}
	return cfg, err
}

// certFlags name CA-issued certificates, which gRPC uses instead of those derived from the secret.
type certFlags struct{ cert, key, ca string }

func (f *certFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.cert, "tls-cert", "", "TLS certificate `file` for gRPC (default a certificate derived from the secret)")
	fl.StringVar(&f.key, "tls-key", "", "private key `file` of --tls-cert")
	fl.StringVar(&f.ca, "tls-ca", "", "`file` with the trusted CA certificates")
}

// config returns nil if the flags are not set. Certificate reloads are logged to log, which may be nil.
func (f certFlags) config(log *slog.Logger) (*tls.Config, error) {
	if f.cert == "" && f.key == "" && f.ca == "" {
		return nil, nil
	}
	if f.cert == "" || f.key == "" || f.ca == "" {
		return nil, exit(codeUsage, errors.New("--tls-cert, --tls-key and --tls-ca must be given together"))
	}
	files := &mutualtls.Files{Certificate: f.cert, Key: f.key, Authorities: f.ca}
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
		return nil, usage("--tls-cert: %w", err)
	}
	return config, nil
}

// A nodeClient calls nodes.
type nodeClient struct{ *rpc.Client }

// nodeClient returns a client with the given credentials. The caller closes it.
func (m *Main) nodeClient(f accessFlags) (nodeClient, error) {
	config, err := m.clientConfig(f)
	if err != nil {
		return nodeClient{}, err
	}
	return nodeClient{rpc.NewClient(config)}, nil
}

// status returns the status of the node at an address.
func (c nodeClient) status(ctx context.Context, addr string) (*train.Status, error) {
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return nil, usage("%q is not a node address: expected host:port, such as %s (a node logs it as grpc=)", addr, net.JoinHostPort(strings.Trim(addr, "[]"), "7947"))
	}
	b, err := c.Status(ctx, addr)
	switch {
	case wire.KindOf(err) == rpc.Refused:
		return nil, exit(codeForeign, fmt.Errorf("%w (the cluster's secret comes from --secret-file or DLNODE_SECRET)", err))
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
