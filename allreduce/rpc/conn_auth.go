package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dlnode/dlnode/internal/net/strangers"
)

// Why one end of a connection does not accept the other. With TLS, both ends see that, and log it.
var (
	errPlaintextServer = errors.New("it does not encrypt: it has no secret, or is not the port for calls of a dlnode")
	errSecretRequired  = errors.New("it wants a secret, and this process has none")
	errCertRejected    = errors.New("it does not accept the certificate of this process: it has another secret")
	errOtherUser       = errors.New("it belongs to another user of this machine, or to another container, and has not shown a secret")
)

// authError is a reason why one end does not accept the other.
type authError struct{ error }

// explainClientError returns why a caller is refused, nil if it has said nothing wrong, as the probe of a load balancer.
func explainClientError(err error) error {
	switch {
	case isAlert(err):
		return errCertRejected
	case isGone(err):
		return nil
	}
	return err
}

// explainServerError returns why the node that was called and this process don't accept each other, or that it took too long. It returns nil
// if neither is the reason of a failed handshake.
func explainServerError(err error) error {
	switch {
	case strings.Contains(err.Error(), "first record does not look like a TLS handshake"): // gRPC does not wrap it
		return errPlaintextServer
	case isAlert(err):
		return errCertRejected
	case timedOut(err):
		return err
	case isGone(err):
		return nil
	}
	return err
}

// isAlert reports whether the other end has ended the handshake of TLS with an alert.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// isGone reports whether a connection was closed or a deadline is over.
func isGone(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.As(err, &op) || timedOut(err)
}

// dialedConn is a caller's TCP connection that notices when the other end refuses it after the handshake: with TLS 1.3, the
// callee checks the caller last, and without TLS there is no handshake.
type dialedConn struct {
	net.Conn
	encrypted bool
	answered  atomic.Bool // something was read
	failed    func(error) // gets the reason
}

// Read implements net.Conn.
func (c *dialedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.answered.Load() {
		return n, err
	}
	if n > 0 {
		c.answered.Store(true)
	}
	switch {
	case !c.encrypted && bytes.HasPrefix(b[:n], strangers.TLSRequired[:2]):
		c.failed(errSecretRequired)
		return 0, errSecretRequired
	case err != nil && isAlert(err):
		c.failed(errCertRejected)
	case errors.Is(err, net.ErrClosed): // by gRPC, which has waited for long enough
		c.failed(context.DeadlineExceeded)
	}
	return n, err
}

// Write implements net.Conn. If the other end has closed the connection before it answered, it has said why.
func (c *dialedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil && !c.answered.Load() && c.SetReadDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = c.Read(make([]byte, len(strangers.TLSRequired)))
	}
	return n, err
}
