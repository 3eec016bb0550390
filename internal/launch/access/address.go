package access

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/cluster"
	"github.com/dlnode/dlnode/internal/observe/web"
	"github.com/dlnode/dlnode/internal/observe/web/page"
	"github.com/dlnode/dlnode/internal/run"
)

// The ports of a node that other machines join.
var (
	GossipPort = strconv.Itoa(cluster.DefaultPort)
	GRPCPort   = strconv.Itoa(cluster.DefaultPort + 1)
)

// NodeAddress returns the host:port for the ADDRESS argument of join and status, whose port is optional.
func NodeAddress(text string) (string, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		host, port = strings.Trim(text, "[]"), GRPCPort
	}
	_, parseErr := netip.ParseAddr(host)
	invalidHost := host == "" || parseErr != nil && strings.ContainsAny(host, `/\:[] `)
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 || invalidHost {
		return "", run.Invalid("%q is not an address (want a host or host:port, such as 10.0.0.1 or 10.0.0.1:%s)", text, GRPCPort)
	}
	return net.JoinHostPort(host, port), nil
}

// HostOf returns the host of host:port.
func HostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	return host
}

// Page says where a live page is served, and at which address other machines reach it.
type Page struct{ Addr, Advertise string }

// Off reports whether no page is wanted.
func (p Page) Off() bool { return p.Addr == "" || p.Addr == "off" }

// Link returns the URL with which a browser opens the live page at a base URL. It has a token, unless c is insecure.
func (c Credentials) Link(page string) (string, error) {
	secrets, err := c.PageSecrets()
	if err != nil || len(secrets) == 0 {
		return page, err
	}
	return web.Link(page, secrets[0])
}

// PageSecrets returns the secrets from which the tokens of a live page are derived.
func (c Credentials) PageSecrets() ([][]byte, error) {
	c, err := c.OrLocal()
	if err != nil {
		return nil, err
	}
	return c.Secrets()
}

// ServePage serves the live page described by cfg. Its readers need a token, unless c is insecure.
func (c Credentials) ServePage(at Page, cfg web.Config) (*web.Server, error) {
	var err error
	if cfg.Secrets, err = c.PageSecrets(); err != nil {
		return nil, err
	}
	certs, err := c.TLS(nil) // the gRPC server logs changes
	if err != nil {
		return nil, err
	}
	if certs != nil {
		cfg.Certificate = certs.GetCertificate
	}
	cfg.Address, cfg.Page, cfg.Insecure, cfg.Name = at.Addr, page.Document(), c.Insecure, cmp.Or(cfg.Name, HostOf(at.Advertise))
	cfg.Advertised = at.Advertise
	s, err := web.Serve(cfg)
	if errors.As(err, new(*os.SyscallError)) { // such as a port that another process has taken
		return nil, fmt.Errorf("--http: %w", err)
	}
	if err != nil {
		return nil, run.Invalid("--http: %w", err)
	}
	return s, nil
}
