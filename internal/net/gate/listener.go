package gate

import "net"

// Listener returns a listener whose connections, each a *Conn, have entered the gate. Closing it does not close them.
func (g *Gate) Listener(l net.Listener) net.Listener { return listener{l, g} }

type listener struct {
	net.Listener
	gate *Gate
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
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

// LimitListener returns a listener that keeps at most limit connections open. It is for ports without authentication: a peer that
// keeps connections open cannot lock out a health probe, which needs one for a few milliseconds.
func LimitListener(l net.Listener, limit int) net.Listener {
	g := NewGate()
	g.limit = limit
	return limitListener{listener{l, g}}
}

type limitListener struct{ listener }

// Close implements net.Listener. It closes the connections too: gRPC would wait for the handshakes of silent ones.
func (l limitListener) Close() error {
	defer l.gate.Close()
	return l.Listener.Close()
}
