package dispatch

import (
	"testing"

	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/train/report"
)

func TestTheReceiverOfTheFeedChangesOnlyIfItFailsOrIsCutOff(t *testing.T) {
	t.Parallel()
	machine := func(name string, world int) contact {
		state := host.State{Phase: host.Running, Ready: &report.Ready{}, Progress: &report.Progress{World: world}}
		return contact{name: name, Report: host.Report{State: state}}
	}
	together := []contact{machine("a", 3), machine("b", 3), machine("c", 3)}
	frozen := machine("a", 3)
	frozen.Progress.Age = 2
	for _, c := range []struct {
		machines  []contact
		last      string
		hasFailed bool
		want      string
	}{
		{together, "", false, "a"},
		{together, "b", false, "b"},
		{together, "c", true, "a"},
		{together[1:], "a", false, "b"},
		{[]contact{machine("a", 1), machine("b", 2), machine("c", 2)}, "a", false, "b"},
		{[]contact{frozen, machine("b", 2), machine("c", 2)}, "a", false, "b"},
		{[]contact{{name: "starting"}}, "", false, ""},
	} {
		if got, _ := chooseReceiver(c.machines, c.last, c.hasFailed); got.name != c.want {
			t.Errorf("after %q (failed: %t), got %q, want %q", c.last, c.hasFailed, got.name, c.want)
		}
	}
}
