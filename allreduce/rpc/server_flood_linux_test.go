package rpc

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// Unauthenticated peers at another address open 3000 connections a second, if the machine is fast enough.
func TestMembersGetThroughAFlood(t *testing.T) {
	longtest.OnlyOrRaced(t)
	pings := 0
	s := Serve(ServerConfig{Listener: listen(t), Local: TCP, TLS: withSecret(t, "a"), Handlers: answers(&pings)})
	defer s.Close()
	var clients sync.WaitGroup
	defer clients.Wait()
	var opened atomic.Int64
	var over atomic.Bool
	defer over.Store(true)
	for range 16 {
		clients.Go(func() {
			d := net.Dialer{Timeout: time.Second, LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
			for ; !over.Load(); time.Sleep(3 * time.Millisecond) {
				if c, err := d.Dial("tcp", s.Addr()); err == nil {
					c.Write([]byte("garbage")) // an error means that the server has closed it
					opened.Add(1)
					time.AfterFunc(time.Second, func() { c.Close() })
				}
			}
		})
	}
	for start := time.Now(); opened.Load() < 6000 && time.Since(start) < 5*time.Second; {
		time.Sleep(time.Millisecond)
	}
	var err error
	for range 5 { // a busy machine may be late once
		c := NewClient(ClientConfig{TLS: withSecret(t, "a"), DialTimeout: 5 * time.Second})
		_, err = c.Ping(t.Context(), s.Addr(), 0)
		c.Close()
		if err == nil {
			return
		}
	}
	t.Errorf("no member gets through: %v", err)
}
