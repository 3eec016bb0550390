package rpc

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
)

// ringServers starts a server for each name, and returns them with their addresses.
func ringServers(t *testing.T, names ...string) (servers map[string]*Server, members map[string]string) {
	servers, members = map[string]*Server{}, map[string]string{}
	for _, name := range names {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		servers[name] = Serve(ServerConfig{Listener: listener, Local: TCP, GroupWait: time.Minute})
		members[name] = servers[name].Addr()
		t.Cleanup(servers[name].Close)
	}
	return servers, members
}

func TestTheSameMembersCanStartOneRingAfterAnother(t *testing.T) {
	t.Parallel()
	servers, members := ringServers(t, "c", "a", "b")
	convert := func(_, _ int, total []float64, _ [][]byte, out []float32) uint64 {
		for i, x := range total {
			out[i] = float32(x)
		}
		return 0
	}
	for range 2 {
		var calls sync.WaitGroup
		var rings []*Ring
		for name, server := range servers {
			ring := StartRing(server, RingConfig{Self: name, Members: members})
			rings = append(rings, ring)
			calls.Go(func() {
				all, err := ring.AllGather(t.Context(), []byte(name))
				if err != nil || string(slices.Concat(all...)) != "abc" {
					t.Errorf("%s gathers %q, %v", name, all, err)
				}
				op := allreduce.Op{Vec: []float64{1, float64(ring.Rank())}, Out: make([]float32, 2), Finish: convert}
				if err := ring.AllReduce(t.Context(), op); err != nil || !slices.Equal(op.Out, []float32{3, 3}) {
					t.Errorf("%s gets the sum %v, %v", name, op.Out, err)
				}
			})
		}
		calls.Wait()
		for _, ring := range rings {
			ring.Close()
		}
	}
}

func TestACallOfARingFailsWithItsCause(t *testing.T) {
	t.Parallel()
	servers, members := ringServers(t, "a", "frozen", "gone")
	servers["gone"].Close()
	withGone := map[string]string{"a": members["a"], "gone": members["gone"]}
	ring := StartRing(servers["a"], RingConfig{Self: "a", Members: withGone})
	defer ring.Close()
	for range 2 {
		if _, err := ring.AllGather(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "gone") {
			t.Errorf("with a member that has crashed: got %v", err)
		}
	}

	delete(members, "gone")
	ring = StartRing(servers["a"], RingConfig{Self: "a", Members: members})
	defer ring.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := ring.AllGather(ctx, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("with a member that does not answer: got %v", err)
	}
}
