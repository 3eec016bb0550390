package agent

import (
	"context"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/sys/notify"
	"github.com/dlnode/dlnode/internal/sys/repeat"
	"github.com/dlnode/dlnode/train/report"
)

// remedies lists advice for the waits that the user can end. Each wait is identified by a substring of
// Progress.Waiting.
var remedies = []struct{ wait, remedy string }{
	{"(min_nodes)", "start more nodes, or restart the remaining ones with --min-nodes 1; the model is the same"},
	{"gRPC port is unreachable", "open that port, or stop that node"},
	{"to be reachable", "open the ports of those nodes, or stop one of them"},
	{"admission: ", "let the other nodes connect to that address, or set --advertise to one that they can reach"},
	{"a faster link", "give this machine a faster link, or stop this node: the others train without it"},
	{"belongs to another run", "stop that node, or open its gRPC port"},
	{" (samples ", "restore the access to the data; the run then resumes by itself"},
	{"epoch_states)", "delete the states that train or launch has named with --events, or resume without that field"},
	{"writes the feed", "start that program again if it has ended, or stop the run"},
	{"the feed no longer has", "start a node of this run on the machine of the feed's writer, or on one of its hosts"},
	{"data: ", "start a node that has the data"},
	{" has, for at most ", "start that node again with its command. To recompute the steps instead, restart this one with --wait-for-state 0"},
}

// A wait is first reported after firstReminder. The interval then doubles, up to maxReminder.
const firstReminder, maxReminder = 10 * time.Second, 10 * time.Minute

// wait tracks what a node is waiting for, and when to remind the user.
type wait struct {
	subject     string // its text without numbers; "" if the node does not wait
	since, next time.Time
}

// reminder returns the message about a wait, and whether it is time to log it. waiting is what the node waits for.
func (w *wait) reminder(now time.Time, waiting string) (text string, due bool) {
	subject, text := repeat.WithoutNumbers(waiting), "still waiting for "+waiting
	for _, r := range remedies {
		if strings.Contains(waiting, r.wait) {
			subject, text = r.wait, "still waiting for "+waiting+". To continue, "+r.remedy
		}
	}
	if subject != w.subject {
		*w = wait{subject, now, now.Add(firstReminder)}
	}
	if due = subject != "" && !now.Before(w.next); due {
		w.next = now.Add(min(now.Sub(w.since), maxReminder))
	}
	return text, due
}

// remindableProgress returns the progress without a wait that needs no reminder. Standby does not count as waiting, and
// the waits for --join and for the model's SHA-256 are reported elsewhere.
func (a *agent) remindableProgress() report.Progress {
	p, n := a.server.status.Load().Progress, a.host.Node()
	idles := n.OnStandby() && n.Stopping() == nil
	if idles || n.Views().AwaitsOthers() || a.hashing {
		p.Waiting = ""
	}
	return p
}

// remind logs what a running node is waiting for, if a reminder is due.
func (r *reporter) remind(now time.Time, p report.Progress) (due bool) {
	text, due := r.wait.reminder(now, p.Waiting)
	if due {
		r.event(report.Event{Time: now, Kind: string(report.EventWaiting), Node: r.node, Generation: p.Generation, Step: p.Step, Text: text})
	}
	return due
}

// remindOf periodically logs what a node is waiting for before its loop runs, until stop is called.
func (a *agent) remindOf(waiting func() string) (stop func()) {
	ctx, stop := context.WithCancel(a.ctx)
	a.calls.Go(func() {
		var w wait
		for ok := true; ok; ok = notify.Wait(ctx, nil, time.Second) {
			if text, due := w.reminder(time.Now(), waiting()); due {
				a.log.Warn(text)
			}
		}
	})
	return stop
}
