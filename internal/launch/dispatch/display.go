package dispatch

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/train/report"
)

// display merges the reports of all machines into the output of one run.
type display struct {
	out      runner.Reporter
	log      *slog.Logger
	merged   *fleet.Output
	said     map[string]bool // the warnings of nodes that were shown
	scored   time.Time       // when showScoring last wrote a line
	stopping bool            // the nodes are ordered to stop

	showsPastLogs bool // the writer of a feed of calls would otherwise compute the missing logs itself

	mu        sync.Mutex
	training  bool                     // a node has reported steps, so transfers are no longer shown
	copying   time.Time                // since when there have been transfers; zero if there are none
	transfers map[string]host.Transfer // by machine
}

func newDisplay(r runner.Reporter) *display {
	return &display{out: r, log: r.Log(), merged: fleet.NewOutput(), said: map[string]bool{}, transfers: map[string]host.Transfer{}}
}

// ownEvents concern only the machine of the reporting node, and are not shown. The client itself reports which machines
// the run needs.
var ownEvents = []report.EventKind{report.EventSafe, report.EventNeeded, report.EventStopped, report.EventFinished}

// takeoverEvents are not shown during a stop. A standby node may begin to replace the others before its own order arrives.
var takeoverEvents = []report.EventKind{report.EventStandby, report.EventRecompute, report.EventView}

// show displays a report. If past is true, its lines predate this command, and only epochs are shown. first is true for
// the first report of a connection.
func (d *display) show(m *machine, r host.Report, past, first bool) {
	now := time.Now()
	if first {
		d.merged.Process(now, supervise.Event{Kind: supervise.Started, ID: m.Node})
	}
	if r.Transfer != m.report.Transfer {
		d.showTransfer(m.Name, r.Transfer)
	}
	if r.Phase == host.Scoring {
		d.showScoring(r.Scored)
	}
	for text := range bytes.Lines(r.Lines) {
		var l report.Line
		if err := json.Unmarshal(text, &l); err != nil { // a power failure has truncated the line
			continue
		}
		switch e := l.Event; {
		case past && l.Batches != nil && !d.showsPastLogs:
		case e == nil:
			d.merged.Report(now, m.Node, l)
		case past || slices.Contains(ownEvents, e.EventKind()):
		case d.stopping && slices.Contains(takeoverEvents, e.EventKind()):
		case e.Kind != host.Warning:
			d.merged.Report(now, m.Node, l)
		case !d.said[e.Text]:
			d.said[e.Text] = true
			d.merged.Print("%s: %s", m.Node, e.Text)
		}
	}
	// A repetition of old progress would keep the other nodes from being shown. The screen lets it age by itself.
	// Nor may it overtake the logs of its batches.
	isNews := r.Progress != nil && (r.Progress.Age == 0 || first) && !r.MayHaveMoreLines()
	if isNews && (r.Phase == host.Running || m.report.Phase == host.Running) {
		d.merged.Report(now, m.Node, report.Line{Progress: r.Progress})
	}
}

// showScoring shows the progress of the final scores every ten seconds. text is host.State.Scored.
func (d *display) showScoring(text string) {
	if text != "" && time.Since(d.scored) >= 10*time.Second {
		d.scored = time.Now()
		d.log.Info(text)
	}
}

// silence updates the display after a machine's connection has ended.
func (d *display) silence(m *machine) {
	d.merged.Silent(m.Node)
	d.showTransfer(m.Name, host.Transfer{})
}

// pause keeps the terminal free for another program until resume is called. It may be called from any goroutine.
func (d *display) pause() (resume func()) {
	if p, ok := d.out.(interface{ Pause() func() }); ok {
		return p.Pause()
	}
	return func() {}
}

// noticeAfter is how long a wait or a copy may take without a message.
const noticeAfter = 5 * time.Second

// awaiting logs what the command waits for, unless done is called within noticeAfter.
func (d *display) awaiting(what string) (done func() bool) {
	return time.AfterFunc(noticeAfter, func() { d.log.Info("waiting for " + what) }).Stop
}

// flush writes the pending output.
func (d *display) flush() {
	d.merged.Tick(time.Now())
	for _, s := range d.merged.Take() {
		switch stream, isStream := d.out.(fleet.Stream); {
		case s.Text == "":
			d.setTraining(true)
			d.out.Line(report.Line{Progress: s.Progress, Epoch: s.Epoch, Batches: s.Batches})
		case isStream:
			s.SendTo(stream)
		default:
			d.log.Info(s.Text)
		}
	}
}

func (d *display) setTraining(is bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.training = is
}

// showTransfer records the progress of one machine's transfer, and shows the total of all transfers. It may be called
// from any goroutine.
func (d *display) showTransfer(machine string, t host.Transfer) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.transfers[machine] = t
	if t.What == "" {
		delete(d.transfers, machine)
	}
	if len(d.transfers) == 0 {
		d.copying = time.Time{}
	}
	if d.training || t.What == "" {
		return
	}
	var done, total int64 // of all machines
	for _, other := range d.transfers {
		if other.What == t.What {
			done, total = done+other.Done, total+other.Total
		}
	}
	const worthShowing = 4e6 // bytes
	a := report.Activity{Doing: fmt.Sprintf("copying %s (%.1f MB so far)", t.What, float64(done)/1e6)}
	if total > 0 {
		a = report.Activity{Doing: fmt.Sprintf("copying %s (%d MB)", t.What, t.Total/1e6), Part: float64(done) / float64(total)}
	}
	if total > 0 && done == total {
		a = report.Activity{Doing: "verifying and storing " + t.What}
	}
	if d.copying.IsZero() {
		d.copying = time.Now()
	}
	if max(done, total) >= worthShowing || time.Since(d.copying) > 3*time.Second {
		d.out.Line(report.Line{Progress: &report.Progress{Activity: a}})
	}
}
