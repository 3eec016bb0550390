package rig

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

const (
	soon  = 20 * time.Second      // for what must arrive
	never = 50 * time.Millisecond // for what must not
)

// pair is a network of two nodes, with a datagram socket on each and a TCP server on node 1.
type pair struct {
	t       *testing.T
	setLink func(int, Link) error
	udp     [2]net.PacketConn
	server  net.Listener
	dial    func() (net.Conn, error) // from node 0
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func closeLater(t *testing.T, c io.Closer) { t.Cleanup(func() { check(t, c.Close()) }) }

func newPair(t *testing.T) *pair {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	n, err := NewNetwork(NetworkConfig{Nodes: 2, Stretch: 1})
	if err != nil {
		t.Skip(err)
	}
	hub := n.hub
	t.Cleanup(func() {
		if err := n.Close(); err != nil || files.Exists(namespaceDir+"/"+hub) {
			t.Errorf("the namespaces are not removed: %v", err)
		}
	})
	if err := errors.Join(n.Set(1, Link{Rate: 1e9, Loss: 1}), n.Set(1, Link{})); err != nil {
		t.Skip(err)
	}
	p := &pair{t: t, setLink: n.Set}
	for i := range p.udp {
		check(t, n.Do(i, func() (err error) {
			p.udp[i], err = net.ListenPacket("udp", n.Place(i).Gossip)
			return err
		}))
		closeLater(t, p.udp[i])
	}
	check(t, n.Do(1, func() (err error) {
		p.server, err = net.Listen("tcp", n.Place(1).Server)
		return err
	}))
	closeLater(t, p.server)
	p.dial = func() (c net.Conn, err error) {
		err = n.Do(0, func() error {
			c, err = net.Dial("tcp", n.Place(1).Server)
			return err
		})
		return c, err
	}
	return p
}

func (p *pair) set(i int, l Link) {
	p.t.Helper()
	check(p.t, p.setLink(i, l))
}

// arrives reports whether a datagram from a node reaches the other within a time. It sends one each second, since a link needs a
// moment to come up.
func (p *pair) arrives(from int, within time.Duration) bool {
	word, got := []byte(time.Now().String()), make([]byte, 100)
	for began := time.Now(); time.Since(began) < within; {
		_, _ = p.udp[from].WriteTo(word, p.udp[1-from].LocalAddr()) // without a route, the datagram doesn't arrive either
		check(p.t, p.udp[1-from].SetReadDeadline(time.Now().Add(min(within, time.Second))))
		for n, err := 0, error(nil); err == nil; {
			if n, _, err = p.udp[1-from].ReadFrom(got); bytes.Equal(got[:n], word) {
				return true
			}
		}
	}
	return false
}

// connect returns both ends of a connection from node 0 to node 1.
func (p *pair) connect() (near, far net.Conn) {
	near, err := p.dial()
	check(p.t, err)
	closeLater(p.t, near)
	check(p.t, p.server.(*net.TCPListener).SetDeadline(time.Now().Add(soon)))
	far, err = p.server.Accept()
	check(p.t, err)
	closeLater(p.t, far)
	return near, far
}

// read reads n bytes within a time.
func read(c net.Conn, n int, within time.Duration) ([]byte, error) {
	if err := c.SetReadDeadline(time.Now().Add(within)); err != nil {
		return nil, err
	}
	got := make([]byte, n)
	_, err := io.ReadFull(c, got)
	return got, err
}

func TestALinkLosesDatagrams(t *testing.T) {
	p := newPair(t)
	for _, c := range []struct {
		link Link
		lost []int // senders
	}{
		{Link{Cut: []int{1}}, []int{0}},
		{Link{Down: true}, []int{0, 1}},
		{Link{Loss: 1}, []int{0}},
		{Link{Delay: time.Millisecond, Cut: []int{1}}, []int{0}},
		{Link{Delay: time.Millisecond}, nil},
		{Link{}, nil},
	} {
		p.set(0, c.link)
		for from := range 2 {
			if lost := slices.Contains(c.lost, from); lost && p.arrives(from, never) || !lost && !p.arrives(from, soon) {
				t.Errorf("%+v: a datagram from node %d arrives: %v", c.link, from, lost)
			}
		}
	}
}

func TestACutDelaysTheBytesAndTheEndOfAConnection(t *testing.T) {
	p := newPair(t)
	near, far := p.connect()
	p.set(0, Link{Cut: []int{1}})
	_, err := near.Write([]byte("word"))
	check(t, errors.Join(err, near.(*net.TCPConn).CloseWrite()))
	if _, err := read(far, 1, never); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("reading through a cut: %v", err)
	}
	p.set(0, Link{})
	if got, err := read(far, 5, soon); string(got[:4]) != "word" || err != io.ErrUnexpectedEOF {
		t.Errorf("after the cut: %q, %v; want the word and the end", got, err)
	}
	_, err = far.Write([]byte("back"))
	if got, failed := read(near, 4, soon); err != nil || string(got) != "back" {
		t.Errorf("in the other direction: %q, %v, %v", got, err, failed)
	}
}

func TestALinkHasItsRateAndDelay(t *testing.T) {
	p := newPair(t)
	near, far := p.connect()
	for _, c := range []struct {
		node  int
		link  Link
		bytes int
		least time.Duration
	}{
		{0, Link{Delay: 80 * time.Millisecond}, 1, 80 * time.Millisecond},
		{0, Link{Rate: 8e6}, 200e3, 190 * time.Millisecond},
		{1, Link{Rate: 8e6}, 200e3, 190 * time.Millisecond},
		{0, Link{Rate: 8e6, Delay: time.Millisecond}, 200e3, 190 * time.Millisecond},
		{0, Link{}, 30e6, 0}, // would take longer than soon at that rate
	} {
		p.set(c.node, c.link)
		sent, began := bytes.Repeat([]byte("0123456789"), c.bytes/10+1), time.Now()
		written := make(chan error)
		go func() {
			_, err := near.Write(sent)
			written <- err
		}()
		got, err := read(far, len(sent), soon)
		check(t, err)
		check(t, <-written)
		if took := time.Since(began); took < c.least || !bytes.Equal(got, sent) {
			t.Errorf("%+v: the bytes took %v, want at least %v; unchanged: %v", c, took, c.least, bytes.Equal(got, sent))
		}
		p.set(c.node, Link{})
	}
}

func TestAWireLosesItsShareOfPackets(t *testing.T) {
	w, lost := newWire(1, 0), 0
	w.set(Link{Loss: 0.25})
	for range 4000 {
		if _, gone := w.pass(); gone {
			lost++
		}
	}
	if lost < 900 || lost > 1100 {
		t.Errorf("of 4000 packets %d are lost, want a quarter", lost)
	}
}
