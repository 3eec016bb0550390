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

// certFlags name certificates of an issuer, which calls use instead of those made from the secret.
type certFlags struct{ cert, key, ca string }

func (f *certFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.cert, "tls-cert", "", "`file` with a certificate for calls, if they shall not use one that is made from the secret")
	fl.StringVar(&f.key, "tls-key", "", "`file` with the key of --tls-cert")
	fl.StringVar(&f.ca, "tls-ca", "", "`file` with the certificates of the issuers that are accepted")
}

// config returns nil without the flags. log is told when the files have changed; it may be nil.
func (f certFlags) config(log *slog.Logger) (*tls.Config, error) {
	if f.cert == "" && f.key == "" && f.ca == "" {
		return nil, nil
	}
	if f.cert == "" || f.key == "" || f.ca == "" {
		return nil, exit(codeUsage, errors.New("--tls-cert, --tls-key and --tls-ca belong together"))
	}
	files := &mutualtls.Files{Certificate: f.cert, Key: f.key, Authorities: f.ca}
	if log != nil {
		files.Changed = func(err error) {
			if err != nil {
				log.Warn("the certificates have changed, but can't be used; the former ones stay in use", "err", err)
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
