package rpc

import (
	"bytes"
	"net"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/net/strangers"
)

// door is the listener of a server with TLS. It keeps connections from gRPC until their callers have begun a handshake, so a
// caller that says nothing, or rubbish, costs a goroutine for a while and no more. See strangers.Gate for their number.
type door struct {
	net.Listener
	gate    *strangers.Gate
	refused *strangers.Log
	silence time.Duration // for the first bytes

	ready   chan net.Conn
	closed  chan struct{}
	once    sync.Once
	err     error // of Accept; set before ended is closed
	ended   chan struct{}
	waiting sync.WaitGroup
}

func newDoor(l net.Listener, refused *strangers.Log, silence time.Duration) *door {
	d := &door{
		Listener: l, gate: strangers.NewGate(), refused: refused, silence: silence,
		ready: make(chan net.Conn), closed: make(chan struct{}), ended: make(chan struct{}),
	}
	deferAccept(l, 30*time.Second)
	go d.open()
	return d
}

// open accepts connections until the listener fails.
func (d *door) open() {
	defer close(d.ended)
	for {
		d.gate.Pace()
		raw, err := d.Listener.Accept()
		if isTemporary(err) {
			time.Sleep(10 * time.Millisecond) // too many open files
			continue
		}
		if err != nil {
			d.err = err
			return
		}
		if c, err := d.gate.Enter(raw); err == nil {
			d.waiting.Go(func() { d.listen(c) })
		}
	}
}

// isTemporary reports whether Accept may succeed later.
func isTemporary(err error) bool {
	t, ok := err.(interface{ Temporary() bool })
	return ok && t.Temporary()
}

// listen passes a connection to gRPC when the caller has begun a handshake of TLS.
func (d *door) listen(c *strangers.Conn) {
	_ = c.SetReadDeadline(time.Now().Add(d.silence)) // an error appears in Read
	first := make([]byte, 64)
	n, err := c.Read(first)
	if err != nil {
		c.Close() // said nothing, as the probe of a load balancer
		return
	}
	if first[0] != 22 { // not a handshake
		d.refused.Add("refused a caller", c.RemoteAddr().String(), errPlainCaller)
		if bytes.HasPrefix(first[:n], []byte("PRI ")) { // HTTP/2: a dlnode without a secret
			c.Refuse(wantsTLS)
		} else {
			c.Fail()
		}
		return
	}
	select {
	case d.ready <- &arrival{c, first[:n]}:
	case <-d.closed:
		c.Close()
	}
}

// Accept implements net.Listener.
func (d *door) Accept() (net.Conn, error) {
	select {
	case c := <-d.ready:
		return c, nil
	case <-d.ended:
		return nil, d.err
	}
}

// Close implements net.Listener. It does not wait for callers that say nothing; wait does.
func (d *door) Close() error {
	d.once.Do(func() { close(d.closed) })
	return d.Listener.Close()
}

// wait closes the connections that gRPC has not got, and returns when their goroutines have ended.
func (d *door) wait() {
	<-d.ended
	d.gate.Close()
	d.waiting.Wait()
}

// arrival is a connection whose first bytes have been read.
type arrival struct {
	*strangers.Conn
	early []byte
}

// Read implements net.Conn.
func (a *arrival) Read(b []byte) (int, error) {
	if len(a.early) > 0 {
		n := copy(b, a.early)
		a.early = a.early[n:]
		return n, nil
	}
	return a.Conn.Read(b)
}
