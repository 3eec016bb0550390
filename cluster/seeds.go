package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/socket"
)

// seed is a parsed entry of Config.Join, or a parsed bind address.
type seed struct {
	host string     // without brackets; empty only in a bind address
	addr netip.Addr // set when host is an IP address
	port uint16
}

// text returns the seed as host:port.
func (s seed) text() string {
	if s.addr.IsValid() {
		return netip.AddrPortFrom(s.addr, s.port).String()
	}
	return s.host + ":" + strconv.Itoa(int(s.port))
}

func parseSeed(text string) (seed, error) {
	host, port := splitPort(text)
	s := seed{host: host, port: DefaultPort}
	if port != "" || strings.HasSuffix(text, ":") {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil {
			return seed{}, fmt.Errorf("the port %q is not a number from 0 to 65535", port)
		}
		s.port = uint16(n)
	}
	if addr, err := netip.ParseAddr(host); err == nil {
		if addr.Zone() != "" {
			return seed{}, errors.New("an address with a zone is valid on one machine only")
		}
		s.addr = addr.Unmap()
	} else if strings.ContainsAny(host, "/:[] \t") {
		return seed{}, errors.New("expected host:port, host, IP address or [IPv6 address]:port")
	}
	return s, nil
}

// parseSeeds parses Config.Join.
func parseSeeds(join []string) ([]seed, error) {
	seeds := make([]seed, 0, len(join))
	for _, text := range join {
		s, err := parseSeed(strings.TrimSpace(text))
		if err == nil && s.host == "" {
			err = errors.New("the host is missing")
		}
		if err == nil && s.port == 0 {
			err = errors.New("port 0 can't be reached")
		}
		if err != nil {
			return nil, fmt.Errorf("join address %q: %w", text, err)
		}
		seeds = append(seeds, s)
	}
	return seeds, nil
}

// resolve returns the addresses of a seed, at least one.
func (s seed) resolve(ctx context.Context, lookup func(context.Context, string) ([]netip.Addr, error)) ([]netip.AddrPort, error) {
	if s.addr.IsValid() {
		return []netip.AddrPort{netip.AddrPortFrom(s.addr, s.port)}, nil
	}
	addrs, err := lookup(ctx, s.host)
	if err != nil {
		return nil, err
	}
	var at []netip.AddrPort
	for _, a := range addrs {
		if a.IsValid() && a.Zone() == "" {
			at = append(at, netip.AddrPortFrom(a.Unmap(), s.port))
		}
	}
	if len(at) == 0 {
		return nil, fmt.Errorf("%s has no usable address", s.host)
	}
	return at, nil
}

// ErrSecret is the cause of a failed join if the seed responds but has a different secret. Retrying does not help.
var ErrSecret = errors.New("the secrets differ")

// errSelf is the cause if the seed is this node.
var errSelf = errors.New("this node's own address")

// Try is a failed attempt to join another node.
type Try struct {
	Seed string         // host:port from Config.Join; empty for a lost node
	Addr netip.AddrPort // invalid if the name could not be resolved
	Err  error
}

// String returns the address and the reason, "10.0.0.6:7946 (connection refused)".
func (t Try) String() string {
	switch {
	case !t.Addr.IsValid():
		return fmt.Sprintf("%s (%v)", t.Seed, t.Err)
	case t.Seed == "" || t.Seed == t.Addr.String():
		return fmt.Sprintf("%v (%v)", t.Addr, t.Err)
	}
	return fmt.Sprintf("%s at %v (%v)", t.Seed, t.Addr, t.Err)
}

// JoinError is returned if no seed could be joined.
type JoinError struct {
	Tries []Try // of the last round
}

// Error lists each address that was tried and why it failed.
func (e *JoinError) Error() string {
	what := "cluster: no node answers at the join addresses: tried "
	if errors.Is(e, ErrSecret) {
		what = "cluster: this node's secret does not match the cluster's: tried "
	}
	return what + e.Tried()
}

// Tried lists the addresses, each with the reason why it failed: "b.lan:7946 (no such host)".
func (e *JoinError) Tried() string {
	if len(e.Tries) == 0 {
		return "none yet"
	}
	tries := make([]string, len(e.Tries))
	for i, t := range e.Tries {
		tries[i] = t.String()
	}
	return strings.Join(tries, ", ")
}

// FoundItself reports whether one of the addresses is this node's. If so, the node stops waiting for others after Config.JoinTimeout.
func (e *JoinError) FoundItself() bool { return selves(e.Tries) > 0 }

// Unwrap returns the causes, one for each attempt.
func (e *JoinError) Unwrap() []error {
	errs := make([]error, len(e.Tries))
	for i, t := range e.Tries {
		errs[i] = t.Err
	}
	return errs
}

// explainLookup returns the reason why a name has no address, without the name and the name server.
func explainLookup(err error) error {
	dns := (*net.DNSError)(nil)
	switch {
	case !errors.As(err, &dns):
		return err
	case dns.IsNotFound:
		return errors.New("no such host")
	case dns.IsTimeout:
		return errors.New("no response from the DNS server")
	}
	return fmt.Errorf("DNS lookup failed: %s", dns.Err)
}

// explain returns the reason for a failed join from memberlist's error. memberlist does not wrap errors, so there is only
// their text.
func explain(err error) error {
	if errors.Is(err, ErrLoopback) {
		return ErrLoopback
	}
	text := strings.TrimSpace(socket.Reword(err.Error()))
	if _, after, ok := strings.Cut(text, "failed to join "); ok { // Memberlist.Join: "failed to join ADDR: CAUSE"
		_, text, _ = strings.Cut(after, ": ")
	}
	has := func(s string) bool { return strings.Contains(text, s) }
	for _, reason := range []error{errOlder, errNewer, errOtherCluster, errNotDlnode} {
		if has(reason.Error()) {
			return reason
		}
	}
	switch {
	case has("no installed keys could decrypt"):
		return ErrSecret
	case has("remote state is encrypted and encryption is not configured"):
		return fmt.Errorf("%w: the peer has a secret, but this node has none", ErrSecret)
	case has("encryption is configured but remote state is not encrypted"):
		return fmt.Errorf("%w: this node has a secret, but the peer has none, or the address is not a gossip port", ErrSecret)
	case has("connection refused"):
		return errors.New("connection refused")
	case has("i/o timeout"), has("deadline exceeded"):
		return errors.New("no answer in time")
	case strings.HasSuffix(text, "EOF"), has("connection reset"), has("broken pipe"), has("invalid msgType"):
		return errors.New("the connection was closed: not a dlnode gossip port, or that of another run or cluster")
	}
	if i := strings.LastIndex(text, "connect: "); i >= 0 { // from a *net.OpError
		text = text[i+len("connect: "):]
	}
	return errors.New(text)
}
