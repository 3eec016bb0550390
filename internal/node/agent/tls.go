package agent

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/net/mutualtls"
	"github.com/dlnode/dlnode/internal/net/secret"
	"github.com/dlnode/dlnode/internal/run"
)

// WithLocalSecret gives the user's local secret to a node that gossips on loopback and has no secret, so that other
// users of the machine cannot reach it. On any other address, nodes need a secret that the other machines have too.
func WithLocalSecret(gossip cluster.Config) (_ cluster.Config, err error) {
	if len(gossip.Secret) > 0 || gossip.Insecure {
		return gossip, nil
	}
	if _, err := gossip.BindIP(); err != nil { // without a secret, it accepts only loopback
		return gossip, &run.ConfigError{Err: err}
	}
	if gossip.Secret, err = secret.Local(); err != nil {
		return gossip, &run.ConfigError{Err: err}
	}
	return gossip, nil
}

// withTLS derives the TLS configuration from the secret, if there is one. Without either, the server must be on loopback.
func (cfg Config) withTLS() (Config, error) {
	if secrets := cfg.Gossip.Secrets(); cfg.TLS == nil && len(secrets) > 0 {
		var err error
		if cfg.TLS, err = mutualtls.Config(secrets...); err != nil {
			return cfg, &run.ConfigError{Err: err}
		}
	}
	if c := cfg.TLS; c != nil && c.GetConfigForClient == nil && c.ClientAuth < tls.RequireAnyClientCert {
		return cfg, &run.ConfigError{Err: errors.New("the TLS configuration accepts unauthenticated peers: set ClientAuth to tls.RequireAndVerifyClientCert")}
	}
	host, _, err := net.SplitHostPort(cfg.GRPC)
	if err != nil {
		return cfg, nil // the server uses Gossip.Bind, which is validated
	}
	ip, err := netip.ParseAddr(host)
	if host == "" || err == nil && !ip.IsLoopback() {
		return cfg, cfg.mayExpose(cfg.GRPC)
	}
	return cfg, nil // a host name is checked once the server listens
}

// mayExpose returns an error unless it is acceptable that other machines reach the server at addr.
func (cfg Config) mayExpose(addr string) error {
	if cfg.Gossip.Insecure {
		return nil
	}
	if err := secret.CheckStrong("the gRPC server on "+addr, cfg.Gossip.Secrets()); err != nil {
		return &run.ConfigError{Err: err}
	}
	if cfg.TLS != nil {
		return nil
	}
	return &run.ConfigError{Err: fmt.Errorf("the gRPC server on %s needs a secret, since any program that reaches the port could change the model: give all nodes the same --secret-file, or accept the risk with --insecure", addr)}
}
