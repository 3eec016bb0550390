package gate

import (
	"net"
	"slices"
	"sync"
)

// LimitListener returns a listener that closes its oldest connection when more than limit are open. It is for ports without
// authentication: a peer that keeps connections open cannot lock out a health probe, which needs one for a few milliseconds.
func LimitListener(l net.Listener, limit int) net.Listener {
	return &limitListener{Listener: l, limit: limit}
}

type limitListener struct {
	net.Listener
	limit int

	mu     sync.Mutex
	open   []*limitedConn // oldest first
	closed bool
}

// limitedConn is a connection that leaves the list when it is closed.
type limitedConn struct {
	net.Conn
	owner *limitListener
}

// Accept implements net.Listener.
func (l *limitListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &limitedConn{raw, l}
	l.mu.Lock()
	l.open = append(l.open, c)
	var drop *limitedConn
	switch {
	case l.closed:
		drop = c
	case len(l.open) > l.limit:
		drop = l.open[0]
	}
	l.mu.Unlock()
	if drop != nil {
		drop.Close()
	}
	return c, nil
}

// Close implements net.Listener. It closes the connections too: gRPC would wait for the handshakes of silent ones.
func (l *limitListener) Close() error {
	err := l.Listener.Close()
	l.mu.Lock()
	l.closed = true
	open := slices.Clone(l.open)
	l.mu.Unlock()
	for _, c := range open {
		c.Close()
	}
	return err
}

// Close implements net.Conn. It may be called again.
func (c *limitedConn) Close() error {
	c.owner.mu.Lock()
	c.owner.open = slices.DeleteFunc(c.owner.open, func(o *limitedConn) bool { return o == c })
	c.owner.mu.Unlock()
	return c.Conn.Close()
}
