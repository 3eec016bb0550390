package main

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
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

// serveStatus starts a node that only reports its incarnation, or never answers if that is 0. It returns its address.
func serveStatus(t *testing.T, incarnation uint64) (addr string, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	status := func(ctx context.Context) ([]byte, error) {
		if incarnation == 0 {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return json.Marshal(train.Status{Ready: report.Ready{Incarnation: incarnation}})
	}
	server := rpc.Serve(rpc.ServerConfig{Listener: l, Handlers: rpc.Handlers{Status: status}})
	t.Cleanup(server.Close)
	return server.Addr(), server.Close
}

func TestAStopLooksForTheNodesThatTheOthersHaveLost(t *testing.T) {
	overloaded, _ := serveStatus(t, 7)
	replaced, _ := serveStatus(t, 8)
	cutOff, _ := serveStatus(t, 0)
	killed, kill := serveStatus(t, 7)
	kill()
	lost := func(name, addr string) train.MemberStatus {
		return train.MemberStatus{Node: name, Addr: addr, Incarnation: 7}
	}
	asked := []train.MemberStatus{lost("asked", overloaded)}
	reply := agent.StopReply{Lost: append(asked, lost("overloaded", overloaded), lost("replaced", replaced), lost("killed", killed))}

	var warnings strings.Builder
	cmd := &stopCommand{Main: quietMain()}
	cmd.stderr = cmd.newPrinter(&warnings)
	find := func(timeout time.Duration, stops ...nodeStop) []train.MemberStatus {
		client := access.Client{Client: rpc.NewClient(rpc.ClientConfig{CallTimeout: timeout})}
		defer client.Close()
		return cmd.stillRunning(t.Context(), client, lostNodes(stops, asked))
	}
	running := find(time.Minute, nodeStop{reply: reply}, nodeStop{reply: reply})
	if len(running) != 1 || running[0].Node != "overloaded" || warnings.Len() > 0 {
		t.Errorf("the nodes %v are still running, and the warnings are %q", running, &warnings)
	}

	reply.Lost = []train.MemberStatus{lost("cut-off", cutOff)}
	running = find(time.Millisecond, nodeStop{reply: reply})
	got := warnings.String()
	if running != nil || !strings.Contains(got, "cut-off was lost before") || !strings.Contains(got, "dlnode stop "+cutOff) {
		t.Errorf("the nodes %v are still running, and the warnings are %q", running, got)
	}
}
