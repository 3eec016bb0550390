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

	"github.com/dlnode/dlnode/internal/net/gate"
)

// Reasons for an authentication failure. With TLS, both ends detect and log it.
var (
	errPlaintextServer = errors.New("the peer does not use TLS: it has no secret, or this is not a dlnode RPC port")
	errSecretRequired  = errors.New("the peer requires a secret, and this process has none")
	errCertRejected    = errors.New("the peer rejected the certificate of this process: it has a different secret")
	errOtherUser       = errors.New("the peer belongs to another user or another container on this host, and has not authenticated with a secret")
)

// authError is an authentication failure.
type authError struct{ error }

// explainClientError returns why a client is rejected, or nil if it only disconnected, as a load balancer's probe does.
func explainClientError(err error) error {
	switch {
	case isAlert(err):
		return errCertRejected
	case isGone(err):
		return nil
	}
	return err
}

// explainServerError returns the authentication failure or timeout that made a handshake with a server fail, or nil for any
// other cause.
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

// isAlert reports whether the other end aborted the TLS handshake with an alert.
func isAlert(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "remote error"
}

// isGone reports whether a connection was closed or a deadline was exceeded.
func isGone(err error) bool {
	var op *net.OpError
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, net.ErrClosed) || errors.As(err, &op) || timedOut(err)
}

// dialedConn is a client's TCP connection that detects a rejection after the handshake: with TLS 1.3 the server verifies the
// client last, and without TLS there is no handshake.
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
	case !c.encrypted && bytes.HasPrefix(b[:n], gate.TLSRequired[:2]):
		c.failed(errSecretRequired)
		return 0, errSecretRequired
	case err != nil && isAlert(err):
		c.failed(errCertRejected)
	case errors.Is(err, net.ErrClosed): // by gRPC, which has waited for long enough
		c.failed(context.DeadlineExceeded)
	}
	return n, err
}

// Write implements net.Conn. If the server closed the connection before responding, Write reads the alert that explains why.
func (c *dialedConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil && !c.answered.Load() && c.SetReadDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = c.Read(make([]byte, len(gate.TLSRequired)))
	}
	return n, err
}
