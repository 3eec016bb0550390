package fleet

import (
	"cmp"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"

	"github.com/dlnode/dlnode/internal/launch/supervise"
)

// addresses holds the gossip address of each node. They are chosen in advance, so that all nodes can start at the same time and join each
// other. A node keeps its address across restarts.
//
// A free port is found by binding and releasing it. It lies outside the ephemeral range, since an outgoing connection could otherwise take
// it first; the node would then exit, and get another port at its next start.
type addresses struct {
	of   map[string]string
	any  string                            // an address with port 0, for any free port
	free func(addr string) (string, error) // see freePort; replaced in tests
}

// newAddresses returns addresses of a host; "" is loopback.
func newAddresses(host string) *addresses {
	return &addresses{of: map[string]string{}, any: net.JoinHostPort(cmp.Or(host, supervise.Loopback()), "0"), free: freePort}
}

// newPages returns addresses for live pages, host:port. If the port is not 0, the nodes get the next free ports starting there.
func newPages(first string) *addresses {
	a := &addresses{of: map[string]string{}, any: first, free: freePagePort}
	host, text, _ := net.SplitHostPort(first) // the node reports an error
	next, _ := strconv.Atoi(text)
	if next == 0 {
		return a
	}
	a.any = net.JoinHostPort(host, "0")
	a.free = func(addr string) (string, error) {
		for ; addr == a.any && next <= maxPort; next++ {
			if at, err := freePort(net.JoinHostPort(host, strconv.Itoa(next))); err == nil {
				next++
				return at, nil
			}
		}
		return freePagePort(addr)
	}
	return a
}

const maxPort = 65535

// assign chooses the address of a node.
func (a *addresses) assign(id string) error {
	addr, err := a.free(a.any)
	if err == nil {
		a.of[id] = addr
	}
	return err
}

// start returns the address of a node that is about to start, and those of the others. It replaces
// the address if another process has taken the port.
func (a *addresses) start(id string) (bind string, join []string) {
	if _, err := a.free(a.of[id]); err != nil {
		if a.assign(id) != nil {
			a.of[id] = a.any // the node will report the error
		}
	}
	for other, addr := range a.of {
		if other != id && addr != a.any {
			join = append(join, addr)
		}
	}
	slices.Sort(join)
	return a.of[id], join
}

// Ports from firstPort to lastPort lie below the ephemeral ranges of Linux, Windows and macOS.
const firstPort, lastPort = 20000, 29999

// freePort returns an address that is free for TCP and UDP, as gossip uses both. Port 0 stands for any even port.
func freePort(addr string) (string, error) { return findPort(addr, 0) }

// freePagePort is freePort with odd ports. A node that got one port for both its page and its gossip would fail at every start,
// although that port is free before.
func freePagePort(addr string) (string, error) { return findPort(addr, 1) }

func findPort(addr string, parity int) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || port != "0" {
		return addr, cmp.Or(err, tryPort(addr))
	}
	for range 32 {
		addr = net.JoinHostPort(host, strconv.Itoa((firstPort+rand.IntN(lastPort-firstPort+1))&^1|parity))
		if err = tryPort(addr); err == nil {
			return addr, nil
		}
	}
	return "", err
}

func tryPort(addr string) error {
	stream, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	defer stream.Close()
	packets, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	return packets.Close()
}
