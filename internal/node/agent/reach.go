package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/sys/socket"
	"github.com/dlnode/dlnode/train/report"
)

// Admission (package view) protects the run from a node that cannot be called, but only once that node has its data. So before a node
// copies anything, it asks the members to call it back, and tells its user what is in the way. A node that has its data does so when
// it is not admitted.

// callback is the answer to such a request.
type callback struct {
	Seen    netip.Addr    // source address of the request; invalid within a machine
	Failed  string        // the address that did not answer; "" if both did
	Reason  string        // why
	System  socket.System `json:",omitempty"` // of the node that has called back
	Small   bool          // small packets arrive from the node, but large packets don't
	Members []string      // gRPC addresses of the other members, at most allreduce.MaxMesh
}

// callbackTimeout is the time in which a node must answer a callback.
const callbackTimeout = 2 * time.Second

// callBack connects to the two ports of a node. request is "GRPC GOSSIP INCARNATION".
func (s *server) callBack(ctx context.Context, request string) ([]byte, error) {
	var grpc, gossip string
	var incarnation uint64
	if _, err := fmt.Sscan(request, &grpc, &gossip, &incarnation); err != nil {
		return nil, fmt.Errorf("malformed callback request: %w", err)
	}
	c := callback{Seen: rpc.CallerIP(ctx), System: socket.Local}
	ctx, cancel := context.WithTimeout(ctx, callbackTimeout)
	defer cancel()
	if _, err := s.agent.client.Ping(ctx, grpc, incarnation); err != nil && wire.Reason(err) != errStarting.Error() {
		c.Failed, c.Reason = grpc, wire.Reason(err)
	} else if conn, err := new(net.Dialer).DialContext(ctx, "tcp", gossip); err != nil {
		c.Failed, c.Reason = gossip, wire.Reason(&wire.Error{Kind: wire.Unreachable, Message: err.Error()})
	} else {
		_ = conn.Close() // nothing was written
	}
	c.Small = c.Failed == "" && s.agent.dropsLargePackets(s.agent.ctx, grpc)
	if status := s.status.Load(); status != nil {
		for _, m := range status.Members[:min(len(status.Members), allreduce.MaxMesh)] {
			if !m.Self {
				c.Members = append(c.Members, m.Addr)
			}
		}
	}
	return json.Marshal(c)
}

var largePayload = make([]byte, replica.LargePacket)

// dropsLargePackets reports whether large packets from the node at addr are lost, although that node has just answered
// a small request.
func (a *agent) dropsLargePackets(ctx context.Context, addr string) bool {
	_, err := pull.Large.Get(ctx, a.client, addr, 0, 0)
	return wire.KindOf(err) == wire.Timeout
}

// MTUAdvice is appended to messages about data that does not arrive on a working connection.
const MTUAdvice = "the MTU of the machines is probably larger than that of a switch or a VPN between them; lower it on both, as with 'ip link set eth0 mtu 1280'"

// reachCheck repeats the callbacks of a node that is looking for data, less and less often. The zero value is ready.
type reachCheck struct {
	since    time.Time // when the first of the checks began that have failed in a row
	reported string    // the last obstacle that was reported
}

// delays reports whether something keeps this node and the members from calling each other, and pauses if so.
func (r *reachCheck) delays(ctx context.Context, a *agent, found *view.Fact) bool {
	r.since = cmp.Or(r.since, time.Now())
	obstacle := a.findObstacle(ctx, found)
	if obstacle == "" || ctx.Err() != nil {
		*r = reachCheck{}
		return false
	}
	if time.Since(r.since) >= callbackTimeout && obstacle != r.reported { // until then, it may be a member that has just failed
		r.reported = obstacle
		a.reportObstacle(obstacle)
	}
	a.setState("starting", "admission: "+obstacle)
	notify.Wait(ctx, nil, min(searchInterval+time.Since(r.since)/4, 30*time.Second))
	return true
}

// diagnoseNetwork reports what keeps a waiting node and the members from calling each other, unless they have done so before.
func (a *agent) diagnoseNetwork() {
	if a.trained || a.host.Node().Views().Admitted() {
		return
	}
	a.calls.Go(func() {
		if obstacle := a.findObstacle(a.ctx, nil); obstacle != "" {
			a.queue.post(func() { a.reportObstacle(obstacle) })
		}
	})
}

func (a *agent) reportObstacle(obstacle string) {
	a.Report(report.Event{Time: time.Now(), Kind: string(report.EventUnreachable), Text: "cannot join: " + obstacle + ". This node keeps trying"})
}

// findObstacle requests a callback from a node of the run, or from any if found is nil, and then from the other members. It describes the
// first that fails, or returns "".
func (a *agent) findObstacle(ctx context.Context, found *view.Fact) string {
	if all := a.peers.training(); found == nil && len(all) == 0 {
		return ""
	} else if found == nil {
		found = &all[0]
	}
	members, obstacle := a.requestCallback(ctx, found.Addr)
	if obstacle != "" {
		return obstacle
	}
	obstacles := make([]string, len(members))
	var calls sync.WaitGroup
	for i, addr := range members {
		calls.Go(func() { _, obstacles[i] = a.requestCallback(ctx, addr) })
	}
	calls.Wait()
	return cmp.Or(obstacles...)
}

// requestCallback returns the members that the node at addr names, or what is in the way between it and this one.
func (a *agent) requestCallback(ctx context.Context, addr string) (members []string, obstacle string) {
	grpc, gossip := a.advertisedAddr(), a.gossip.Addr()
	var c callback
	answer, err := pull.Callback.Join(fmt.Sprintf("%s %s %d", grpc, gossip, a.cfg.Gossip.Incarnation)).Get(ctx, a.client, addr, 0, 0)
	if err == nil {
		err = json.Unmarshal(answer, &c)
	}
	switch kind := wire.KindOf(err); {
	case kind == wire.Timeout, kind == wire.Unreachable:
		cause := cmp.Or(socket.Local.OutgoingAdvice(wire.Reason(err)),
			"That address is probably on another network, or a firewall blocks it. "+
				"Open the port there, or route between the networks")
		return nil, fmt.Sprintf("this machine cannot reach the node that is announced at %s (%s). %s. "+
			"You can also start that node with --advertise and an address that all machines reach",
			addr, wire.Reason(err), cause)
	case err != nil: // it is starting or exiting, so the network is not the cause
		a.log.Debug("a node did not call back", "addr", addr, "error", err)
	case c.Failed != "":
		return nil, fmt.Sprintf("the node at %s cannot connect to this machine at %s (%s). %s",
			addr, c.Failed, c.Reason, likelyCause(c, grpc, gossip, socket.Local))
	case c.Small || a.dropsLargePackets(ctx, addr):
		const text = "large packets do not get through between this machine and %s, although small ones do. " +
			"Unless the link is very slow, %s"
		return nil, fmt.Sprintf(text, addr, MTUAdvice)
	}
	return c.Members, ""
}

// likelyCause returns the likely cause of a failed callback, and its remedy on an operating system.
func likelyCause(c callback, grpc, gossip string, system socket.System) string {
	if at, err := netip.ParseAddrPort(c.Failed); err == nil && c.Seen.IsValid() && c.Seen != at.Addr() {
		if samehost.IsLocal(c.Seen) {
			return fmt.Sprintf("That address is probably on another network: add %s", advice.Flag("advertise", c.Seen.String()))
		}
		return fmt.Sprintf("This machine is behind NAT: its calls arrive from %s. Connect the machines with a VPN such as WireGuard or Tailscale; "+
			"in a container or virtual machine, use the network of the host", c.Seen)
	}
	if cause := c.System.OutgoingAdvice(c.Reason); cause != "" {
		return cause
	}
	port := func(addr string) string { return addr[strings.LastIndexByte(addr, ':')+1:] }
	const cause = "A firewall probably blocks incoming connections, unless the link is very slow. "
	return cause + system.FirewallAdvice(port(gossip), port(grpc))
}
