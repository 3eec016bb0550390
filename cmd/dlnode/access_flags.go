package main

import (
	"crypto/tls"
	"errors"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/net/mutualtls"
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
	if cfg.TLS, err = f.certs.config(nil); cfg.TLS == nil && err == nil {
		cfg.TLS, err = secretTLS(secrets)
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
