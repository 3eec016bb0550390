package main

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/dlnode/dlnode/observe/web"
	"github.com/dlnode/dlnode/observe/web/page"
)

// httpFlags say where a live page is served, and to whom.
type httpFlags struct{ addr, advertise string }

const advertiseHTTPUsage = "`host:port` at which other machines reach --http, if different"

func (f *httpFlags) add(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.addr, "http", "", "`host:port` of a live page of the run, such as 127.0.0.1:7001; other machines need the token that 'dlnode secret --http-token' prints")
	fl.StringVar(&f.advertise, "advertise-http", "", advertiseHTTPUsage)
}

// servePage serves the live page of a source. Other machines may read it with the secret's token.
func (m *Main) servePage(f httpFlags, access accessFlags, insecure bool, cfg web.Config) (*web.Server, error) {
	var err error
	if cfg.Secrets, err = m.secrets(access.secretFile); err != nil {
		return nil, err
	}
	if cfg.Certificate, err = access.certs.forPages(); err != nil {
		return nil, err
	}
	cfg.Address, cfg.Page, cfg.Insecure, cfg.Name = f.addr, page.Document(), insecure, cmp.Or(cfg.Name, hostOf(f.advertise))
	s, err := web.Serve(cfg)
	if errors.Is(err, web.ErrNoSecret) {
		return nil, usage("--http: %s needs a secret, since %w: give --secret-file, or accept the risk with --insecure", f.addr, err)
	}
	if errors.As(err, new(*os.SyscallError)) { // such as a port that another process has taken
		return nil, fmt.Errorf("--http: %w", err)
	}
	if err != nil {
		return nil, usage("--http: %w", err)
	}
	return s, nil
}

// forPages returns the function that has the certificate of --tls-cert, nil without one.
func (f certFlags) forPages() (func(*tls.ClientHelloInfo) (*tls.Certificate, error), error) {
	config, err := f.config(nil) // who serves the calls logs changes
	if config == nil || err != nil {
		return nil, err
	}
	return config.GetCertificate, nil
}

// hostOf returns the host of host:port.
func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}
