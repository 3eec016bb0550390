package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/testutil/ports"
	"github.com/dlnode/dlnode/train"
)

func TestAStopFailsUnlessEveryNodeHasTheLastStep(t *testing.T) {
	stopped := func(name string, step uint64) nodeStop {
		return nodeStop{MemberStatus: train.MemberStatus{Node: name}, reply: agent.StopReply{Done: true, Step: step}}
	}
	silent := nodeStop{MemberStatus: train.MemberStatus{Node: "b", Addr: "b:1"}, err: errors.New("no answer")}
	for want, other := range map[string]nodeStop{
		"": stopped("b", 90),
		"b has stopped at step 40, but a at step 90; to lose no step, resume the run with a": stopped("b", 40),
		"b at b:1 has not confirmed the stop: no answer":                                     silent,
	} {
		var out strings.Builder
		cmd := &stopCommand{Main: quietMain()}
		cmd.stdout = cmd.newPrinter(&out)
		got := ""
		if err := cmd.reportStops([]nodeStop{other, stopped("a", 90)}); err != nil {
			got = err.Error()
		}
		if confirmed := strings.Contains(out.String(), "b: stopped"); got != want || confirmed != (want == "") {
			t.Errorf("got the error %q, want %q; the output is:\n%s", got, want, &out)
		}
	}
}

// serveNode starts a server that acts as a node of a run with no other member, and has stopped with a reply.
func serveNode(t *testing.T, name string, run byte, reply agent.StopReply) train.MemberStatus {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	self := train.MemberStatus{Node: name, Addr: l.Addr().String(), Self: true}
	status := train.Status{Job: "job", State: "training", Members: []train.MemberStatus{self}}
	status.Trajectory = fmt.Sprintf("%x", [32]byte{run})
	reply.Done, reply.Stays = true, true
	server := rpc.Serve(rpc.ServerConfig{Listener: l, Handlers: rpc.Handlers{
		Status:  func(context.Context) ([]byte, error) { return json.Marshal(status) },
		Deliver: func(context.Context, wire.Envelope) ([]byte, error) { return json.Marshal(reply) },
	}})
	t.Cleanup(server.Close)
	return train.MemberStatus{Node: name, Addr: self.Addr}
}

func TestAStopReachesTheNodesThatTheOthersHaveLost(t *testing.T) {
	overloaded := serveNode(t, "overloaded", 1, agent.StopReply{Step: 13})
	foreign := serveNode(t, "foreign", 2, agent.StopReply{Step: 99})
	killed := train.MemberStatus{Node: "killed", Addr: ports.Reserve(t)}
	lost := []train.MemberStatus{overloaded, overloaded, foreign, killed}
	asked := serveNode(t, "asked", 1, agent.StopReply{Step: 3, Lost: lost})

	var out strings.Builder
	cmd := &stopCommand{Main: quietMain()}
	cmd.stdout, cmd.stderr = cmd.newPrinter(&out), cmd.newPrinter(&out)
	err := cmd.run(t.Context(), []string{asked.Addr})
	const want = "asked has stopped at step 3, but overloaded at step 13; " +
		"to lose no step, resume the run with overloaded"
	if err == nil || err.Error() != want {
		t.Errorf("got the error %v, want %q", err, want)
	}
	if text := out.String(); strings.Count(text, "overloaded: stopped") != 1 || strings.Contains(text, "warning") {
		t.Errorf("the output is:\n%s", text)
	}
}

func TestAStopWarnsOfALostNodeThatDoesNotAnswer(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer silent.Close()
	client := access.Client{Client: rpc.NewClient(rpc.ClientConfig{CallTimeout: time.Millisecond})}
	defer client.Close()

	var out strings.Builder
	cmd := &stopCommand{Main: quietMain()}
	cmd.stderr = cmd.newPrinter(&out)
	b := train.MemberStatus{Node: "b", Addr: silent.Addr().String()}
	running := cmd.stillRunning(t.Context(), client, "run", []train.MemberStatus{b})
	warns := strings.Contains(out.String(), "warning: b does not answer")
	if running != nil || !warns || !strings.Contains(out.String(), "dlnode stop "+b.Addr) {
		t.Errorf("the nodes %v are still running, and the output is %q", running, &out)
	}
}
