package agent

import (
	"strings"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// remedies lists the waits that have no time limit, by a part of their text in Progress.Waiting, each with what ends it. Waiting for
// the first answer at --join has a report of its own.
var remedies = []struct{ wait, remedy string }{
	{"(min_nodes)", "start more nodes, or restart the remaining ones with --min-nodes 1; the model is the same"},
	{"gRPC port is unreachable", "open that port, or stop that node"},
	{"to be reachable", "open the ports of those nodes, or stop one of them"},
	{"admission: ", "let the other nodes connect to that address, or set --advertise to one that they can reach"},
	{"belongs to another run", "stop that node, or open its gRPC port"},
	{"data: ", "start a node that has the data"},
}

// The remedy for a wait is first reported after firstReminder. The interval then doubles, up to maxReminder.
const firstReminder, maxReminder = 10 * time.Second, 10 * time.Minute

// wait is the current wait without a time limit.
type wait struct {
	remedy      string // "" if there is no such wait
	since, next time.Time
}

// remind reports what a node is waiting for and what ends the wait, if that is due.
func (r *reporter) remind(now time.Time, p report.Progress) (due bool) {
	remedy := ""
	for _, w := range remedies {
		if strings.Contains(p.Waiting, w.wait) {
			remedy = w.remedy
		}
	}
	if remedy != r.wait.remedy {
		r.wait = wait{remedy, now, now.Add(firstReminder)}
	}
	if due = remedy != "" && !now.Before(r.wait.next); due {
		r.wait.next = now.Add(min(now.Sub(r.wait.since), maxReminder))
		r.event(report.Event{
			Time: now, Kind: string(report.EventWaiting), Node: r.node, Generation: p.Generation, Step: p.Step,
			Text: "still waiting for " + p.Waiting + ". To continue, " + remedy,
		})
	}
	return due
}
