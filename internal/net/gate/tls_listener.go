package gate

import (
	"bytes"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/socket"
)

// TLSListener is the listener of a TLS server. It withholds each connection until the client has started a TLS handshake, so a
// client that sends nothing or garbage costs only a goroutine for a limited time. A Gate limits their number. Accept returns a
// *TLSConn, on which the server must call Pass or Fail after the handshake.
type TLSListener struct {
	net.Listener
	gate    *Gate
	log     *Log
	timeout time.Duration // for the first bytes

	ready   chan net.Conn
	closed  chan struct{}
	once    sync.Once
	err     error // of Accept; set before ended is closed
	ended   chan struct{}
	waiting sync.WaitGroup
}

// NewTLSListener starts accepting from inner. A client has timeout to send its first bytes.
func NewTLSListener(inner net.Listener, log *Log, timeout time.Duration) *TLSListener {
	l := &TLSListener{
		Listener: inner, gate: NewGate(), log: log, timeout: timeout,
		ready: make(chan net.Conn), closed: make(chan struct{}), ended: make(chan struct{}),
	}
	socket.DeferAccept(inner, 30*time.Second)
	go l.acceptLoop()
	return l
}

// acceptLoop accepts connections until the listener fails.
func (l *TLSListener) acceptLoop() {
	defer close(l.ended)
	for entered := l.gate.Listener(l.Listener); ; {
		c, err := entered.Accept()
		if t, ok := err.(interface{ Temporary() bool }); ok && t.Temporary() {
			time.Sleep(10 * time.Millisecond) // too many open files
			continue
		}
		if err != nil {
			l.err = err
			return
		}
		l.waiting.Go(func() { l.screen(c.(*Conn)) })
	}
}

// screen passes a connection to Accept once the client has started a TLS handshake.
func (l *TLSListener) screen(c *Conn) {
	_ = c.SetReadDeadline(time.Now().Add(l.timeout)) // an error appears in Read
	first := make([]byte, 64)
	n, err := c.Read(first)
	if err != nil {
		c.Close() // sent nothing, like a load balancer's probe
		return
	}
	if first[0] != 22 { // not a handshake
		l.log.Add("rejected a connection", c.RemoteAddr().String(), errPlaintext)
		if bytes.HasPrefix(first[:n], []byte("PRI ")) { // HTTP/2: a dlnode without a secret
			c.Reject(TLSRequired)
		} else {
			c.Fail()
		}
		return
	}
	select {
	case l.ready <- &TLSConn{c, first[:n]}:
	case <-l.closed:
		c.Close()
	}
}

// Accept implements net.Listener.
func (l *TLSListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.ended:
		return nil, l.err
	}
}

// Close implements net.Listener. It does not wait for idle clients; Wait does.
func (l *TLSListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// Wait closes the connections that have not authenticated, and returns when their goroutines have ended.
func (l *TLSListener) Wait() {
	<-l.ended
	l.gate.Close()
	l.waiting.Wait()
}

// TLSConn is a connection whose first bytes have been read.
type TLSConn struct {
	*Conn
	unread []byte
}

// Read implements net.Conn.
func (a *TLSConn) Read(b []byte) (int, error) {
	if len(a.unread) > 0 {
		n := copy(b, a.unread)
		a.unread = a.unread[n:]
		return n, nil
	}
	return a.Conn.Read(b)
}

// TLSRequired is a TLS server's response to a plaintext client: the TLS alert certificate_required. No plaintext server starts
// its response with these bytes.
var TLSRequired = []byte{21, 3, 3, 0, 2, 2, 116}

var errPlaintext = errors.New("the peer does not use TLS: it has no secret, or is not dlnode")
