package rpc

import (
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/otherpeer"
)

// Unauthenticated peers at another address open connections as fast as the server rejects them.
func TestMembersGetThroughAFlood(t *testing.T) {
	longtest.OnlyOrRaced(t)
	d := otherpeer.Dialer(t)
	pings := 0
	s := Serve(ServerConfig{Listener: listen(t), Local: TCP, TLS: withSecret(t, "a"), Handlers: answers(&pings)})
	defer s.Close()
	var clients sync.WaitGroup
	defer clients.Wait()
	var opened atomic.Int64
	var over atomic.Bool
	flooded := make(chan struct{})
	defer over.Store(true)
	for range 128 { // each waits for the server, or a slow machine would only test whether the kernel's backlog overflows
		clients.Go(func() {
			for !over.Load() {
				if c, err := d.Dial("tcp", s.Addr()); err == nil {
					c.Write([]byte("garbage")) // an error means that the server has closed it
					io.Copy(io.Discard, c)
					c.Close()
				}
				if opened.Add(1) == 2000 {
					close(flooded)
				}
			}
		})
	}
	<-flooded
	c := NewClient(ClientConfig{TLS: withSecret(t, "a"), CallTimeout: time.Minute, DialTimeout: time.Minute})
	defer c.Close()
	if _, err := c.Ping(t.Context(), s.Addr(), 0); err != nil {
		t.Errorf("no member gets through: %v", err)
	}
}
