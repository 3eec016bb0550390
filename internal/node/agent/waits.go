package agent

import (
	"strings"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// remedies lists the waits that have no time limit, by a part of their text in Progress.Waiting, each with what ends it. Waiting for
// the first answer at --join has a report of its own.
var remedies = []remedy{
	{"(min_nodes)", "start more nodes, or restart the remaining ones with --min-nodes 1; the model is the same", false},
	{"gRPC port is unreachable", "open that port, or stop that node", true},
	{"to be reachable", "open the ports of those nodes, or stop one of them", true},
	{"admission: ", "let the other nodes connect to that address, or set --advertise to one that they can reach", true},
	{"belongs to another run", "stop that node, or open its gRPC port", false},
	{"data: ", "start a node that has the data", false},
}

type remedy struct {
	wait, text string
	network    bool // the cause is in the network
}

// The remedy for a wait is first reported after firstReminder. The interval then doubles, up to maxReminder.
const firstReminder, maxReminder = 10 * time.Second, 10 * time.Minute

// wait is the current wait without a time limit.
type wait struct {
	remedy      remedy // zero if there is no such wait
	since, next time.Time
	diagnosed   bool
}

// remind reports what a node is waiting for and what ends the wait, if that is due. It returns true once when the network has been in
// the way for some time.
func (r *reporter) remind(now time.Time, p report.Progress) (diagnose bool) {
	var remedy remedy
	for _, w := range remedies {
		if strings.Contains(p.Waiting, w.wait) {
			remedy = w
		}
	}
	if remedy != r.wait.remedy {
		r.wait = wait{remedy: remedy, since: now, next: now.Add(firstReminder)}
	}
	if remedy.text != "" && !now.Before(r.wait.next) {
		r.wait.next = now.Add(min(now.Sub(r.wait.since), maxReminder))
		r.event(report.Event{
			Time: now, Kind: string(report.EventWaiting), Node: r.node, Generation: p.Generation, Step: p.Step,
			Text: "still waiting for " + p.Waiting + ". To continue, " + remedy.text,
		})
	}
	if diagnose = remedy.network && !r.wait.diagnosed && now.Sub(r.wait.since) >= callbackTimeout; diagnose {
		r.wait.diagnosed = true
	}
	return diagnose
}
