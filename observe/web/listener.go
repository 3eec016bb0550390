package web

import (
	"context"
	"crypto/tls"
	"net"

	"github.com/dlnode/dlnode/internal/net/gate"
)

// gated is a listener that limits the connections of unauthenticated clients.
type gated struct {
	net.Listener
	gate *gate.Gate
}

// Accept implements net.Listener.
func (l *gated) Accept() (net.Conn, error) {
	for {
		l.gate.Pace()
		raw, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if c, err := l.gate.Enter(raw); err == nil {
			return c, nil
		}
	}
}

// connKey is the key of a request's connection in its context.
type connKey struct{}

func withConn(ctx context.Context, c net.Conn) context.Context {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	return context.WithValue(ctx, connKey{}, c)
}
