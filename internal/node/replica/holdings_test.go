package replica

import (
	"testing"

	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/train/report"
)

func TestTheReasonToKeepAMachineOn(t *testing.T) {
	for want, addrs := range map[string][]string{
		"no other machine has the current state": {"10.0.0.1:1"},
		"all nodes run on this machine":          {"10.0.0.1:1", "10.0.0.1:2"},
		"":                                       {"10.0.0.1:1", "10.0.0.2:1"},
	} {
		var all []holding
		for _, addr := range addrs {
			everything := report.Holding{Data: true, Base: true, State: true}
			all = append(all, holding{Holding: everything, fact: view.Fact{Addr: addr}})
		}
		new(Node).judgeMachines(all, 0)
		for _, h := range all {
			if h.Reason != want || h.MayTurnOff != (want == "") {
				t.Errorf("%s of %v: %+v, want the reason %q", h.fact.Addr, addrs, h.Holding, want)
			}
		}
	}
}
