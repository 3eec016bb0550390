package rpc

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/mutualtls"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

func withSecret(t testing.TB, secrets ...string) *tls.Config {
	t.Helper()
	if len(secrets) == 0 {
		return nil
	}
	var all [][]byte
	for _, s := range secrets {
		all = append(all, []byte(s))
	}
	c, err := mutualtls.Config(all...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// answers are handlers that count pings.
func answers(pings *int) Handlers {
	return Handlers{Ping: func(context.Context, uint64) ([]byte, error) { *pings++; return []byte("pong"), nil }}
}

func TestAWrongOrMissingSecretIsRejectedAndLoggedAtBothEnds(t *testing.T) {
	for _, c := range []struct {
		name           string
		client, server *tls.Config
		clientSays     string // empty: the call is answered
		serverSays     string
	}{
		{"the same", withSecret(t, "a"), withSecret(t, "a"), "", ""},
		{"both none", nil, nil, "", ""},
		{"another", withSecret(t, "b"), withSecret(t, "a"), "has a different secret", "has a different secret"},
		{"none", nil, withSecret(t, "a"), "requires a secret, and this process has none", "it has no secret, or is not dlnode"},
		{"one, but the node has none", withSecret(t, "a"), nil, "it has no secret, or this is not a dlnode RPC port", ""},
		{"one that the node no longer accepts", withSecret(t, "a", "b"), withSecret(t, "b"), "has a different secret", "has a different secret"},
		{"no certificate", &tls.Config{InsecureSkipVerify: true, ServerName: "x"}, withSecret(t, "a"), "certificate", "certificate"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var callee, caller testlog.Text
			pings := 0
			s := Serve(ServerConfig{Listener: listen(t), Local: TCP, TLS: c.server, Log: callee.Logger(), Handlers: answers(&pings)})
			defer s.Close()
			client := NewClient(ClientConfig{TLS: c.client, Log: caller.Logger(), CallTimeout: 10 * time.Second})
			defer client.Close()
			_, err := client.Ping(t.Context(), s.Addr(), 0)
			if c.clientSays == "" {
				if err != nil || pings != 1 || callee.String()+caller.String() != "" {
					t.Errorf("%v after %d pings; logs %q, %q", err, pings, &caller, &callee)
				}
				return
			}
			if wire.KindOf(err) != wire.Refused || !strings.Contains(err.Error(), c.clientSays) || pings > 0 {
				t.Errorf("the caller got %v (want %q), the node %d pings", err, c.clientSays, pings)
			}
			if !strings.Contains(caller.String(), c.clientSays) || !strings.Contains(caller.String(), s.Addr()) {
				t.Errorf("the caller logged %q, want %q about %s", &caller, c.clientSays, s.Addr())
			}
			if c.serverSays != "" {
				eventually(t, "a line about "+c.serverSays, func() bool {
					return strings.Contains(callee.String(), c.serverSays) && strings.Contains(callee.String(), "addr=127.0.0.1:")
				})
			}
		})
	}
}

func TestGroupsWithASecretNeedNoTLSWithinAMachine(t *testing.T) {
	if samehost.SocketNames(netip.MustParseAddrPort("127.0.0.1:1")) == nil {
		t.Skip("no abstract sockets")
	}
	secret := withSecret(t, "a")
	for _, local := range []Transport{SharedMemory, TCP} {
		nodes := []*node{newNode(t, 0), newNode(t, 1)}
		for _, n := range nodes {
			n.server.Close()
			n.listener = listen(t)
			n.server = Serve(ServerConfig{Listener: n.listener, Local: local, TLS: secret, TrustUser: true, GroupWait: time.Second})
		}
		for rank, n := range nodes {
			n.start(rank, nodes, func(c *GroupConfig) { c.TLS = secret })
		}
		up(t, nodes)
		reduce(t, nodes, 1, 100_000)
		if p := nodes[0].group.Progress().Peers[1]; p.Transport != local {
			t.Errorf("the link uses %v, want %v", p.Transport, local)
		}
	}
}

func TestTheUserOfANodeNeedsNoSecretOnItsMachine(t *testing.T) {
	if samehost.SocketNames(netip.MustParseAddrPort("127.0.0.1:1")) == nil {
		t.Skip("no abstract sockets")
	}
	pings := 0
	s := Serve(ServerConfig{Listener: listen(t), TLS: withSecret(t, "a"), TrustUser: true, Handlers: answers(&pings)})
	defer s.Close()
	_, port, err := net.SplitHostPort(s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	for _, addr := range []string{s.Addr(), "localhost:" + port} {
		c := NewClient(ClientConfig{TrustUser: true})
		if _, err := c.Ping(t.Context(), addr, 0); err != nil {
			t.Errorf("calling %s: %v", addr, err)
		}
		c.Close()
	}
}

// The system accepts connections for a process that is frozen or busy. That is no proof that it is dead.
func TestASilentNodeIsATimeoutNotUnreachable(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	l := listen(t) // nobody accepts
	defer l.Close()
	var calls sync.WaitGroup
	defer calls.Wait()
	for name, config := range map[string]*tls.Config{"with a secret": withSecret(t, "a"), "without": nil} {
		calls.Go(func() { // each takes a second, the least that gRPC waits
			var log testlog.Text
			c := NewClient(ClientConfig{TLS: config, Log: log.Logger(), DialTimeout: 100 * time.Millisecond, CallTimeout: time.Minute})
			defer c.Close()
			if _, err := c.Ping(t.Context(), l.Addr().String(), 0); wire.KindOf(err) != wire.Timeout || log.String() != "" {
				t.Errorf("%s: %v; log %q", name, err, &log)
			}
		})
	}
}
