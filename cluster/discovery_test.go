package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/net/view"
)

// searchAmong returns a search with eight seeds.
func searchAmong() *search {
	var seeds []seed
	for i := range 8 {
		seeds = append(seeds, seed{addr: netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), port: DefaultPort})
	}
	s := newSearch(Config{Incarnation: 1}.withDefaults(), seeds, newPeers())
	s.self = func(netip.AddrPort) bool { return false }
	return s
}

func TestTwoSeedsIntroduceTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := searchAmong()
		var joins atomic.Int32
		s.join = func(netip.AddrPort) error {
			joins.Add(1)
			<-time.After(time.Millisecond)
			for i, other := range s.seeds {
				s.peers.up(view.Node{ID: fmt.Sprint(i), Incarnation: 1}, netip.AddrPortFrom(other.addr, other.port))
			}
			return nil
		}
		s.round(t.Context())
		if joined, failed, _ := s.state(); !joined || len(failed) > 0 || joins.Load() != 2 {
			t.Errorf("joined: %v, after %d attempts, of which %v failed", joined, joins.Load(), failed)
		}
	})
}

func TestSilentSeedsHardlyDelayTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := searchAmong(), time.Now()
		s.join = func(netip.AddrPort) error {
			if waited := time.Since(began); waited > s.cfg.ProbeInterval {
				t.Errorf("a seed is tried after %v", waited)
			}
			<-time.After(s.cfg.StreamTimeout)
			return errors.New("i/o timeout")
		}
		s.round(t.Context())
		if _, failed, _ := s.state(); len(failed) != len(s.seeds) {
			t.Errorf("tried only %v", failed)
		}
	})
}

func TestPacketsFitTheMinimumMTU(t *testing.T) {
	const mtu, headers = 1280, 40 + 8 // IPv6 and UDP
	g := newGossip(Config{}.withDefaults(), nil, nil)
	defer g.stop()
	g.net = &transport{}
	if size := g.settings(netip.AddrPort{}).UDPBufferSize; size+headers > mtu {
		t.Errorf("packets have up to %d bytes", size)
	}
}
