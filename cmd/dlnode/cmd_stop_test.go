package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/node/agent"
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
