package agent

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/dlnode/dlnode/internal/net/mutualtls"
)

// protected returns the configuration with TLS if there is a secret. Without both, only this machine may reach the server.
func (cfg Config) protected() (Config, error) {
	if secrets := cfg.Gossip.Secrets(); cfg.TLS == nil && len(secrets) > 0 {
		var err error
		if cfg.TLS, err = mutualtls.Config(secrets...); err != nil {
			return cfg, &ConfigError{err}
		}
	}
	if c := cfg.TLS; c != nil && c.GetConfigForClient == nil && c.ClientAuth < tls.RequireAnyClientCert {
		return cfg, &ConfigError{errors.New("the TLS configuration lets everybody call this node: set ClientAuth to tls.RequireAndVerifyClientCert")}
	}
	host, _, err := net.SplitHostPort(cfg.GRPC)
	if err != nil {
		return cfg, nil // the address of Gossip.Bind, which is checked
	}
	ip, err := netip.ParseAddr(host)
	if host == "" || err == nil && !ip.IsLoopback() {
		return cfg, cfg.mayExpose(cfg.GRPC)
	}
	return cfg, nil // the address of a name is known when the server listens
}

// mayExpose returns an error if other machines may not reach the server at an address.
func (cfg Config) mayExpose(addr string) error {
	if cfg.TLS != nil || cfg.Gossip.Insecure {
		return nil
	}
	return &ConfigError{fmt.Errorf("the gRPC server on %s needs a secret, since any program that reaches the port could change the model: give all nodes the same --secret-file, or accept the risk with --insecure", addr)}
}
