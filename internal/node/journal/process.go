package journal

import "time"

const (
	// ProgressInterval is the time between two progress records.
	ProgressInterval = 5 * time.Second
	// OnStandby is the text of the progress records of a standby node, which have no activity.
	OnStandby = "on standby"
)

// Process describes one process of a node, as far as its journal has been read.
type Process struct {
	*Source
	First, Last time.Time // of its records
	Started     time.Time // when it started training; zero if it was rejected or failed to start
	Step        uint64    // the highest in its records
	Ended       bool      // it exited cleanly
	Records     []*Record // set only in a Timeline
	standby     bool      // it has not trained since it was on standby
}

// begins reports whether r is the first record after those of p. Journals of old versions have no open record.
func (p *Process) begins(r *Record) bool {
	return p == nil || r.T == "open" || r.T == "start" && !p.Started.IsZero()
}

func (p *Process) add(r *Record) {
	if r.T == "start" {
		p.Started = r.Time
	}
	if r.T == "progress" || r.T == "step" {
		p.standby = r.Text == OnStandby
	}
	if r.Time.After(p.Last) {
		p.Last = r.Time
	}
	p.Step, p.Ended = max(p.Step, r.Step), p.Ended || r.T == "end"
}

// View is a view as one of its members recorded it.
type View struct {
	*Record           // the event that opened it; see Opening
	Known   time.Time // when the member knew that the previous view had ended
	Before  time.Time // when the process last changed its state before the event; zero if it had not
	Next    time.Time // when it next did so, in this view or a later one; zero if it never did
}

// Lost reports whether the previous view ended with the failure of a node or a link.
func (v View) Lost() bool { return isFailure(v.EventKind()) }

// viewOf returns the View of an event, without the times of state changes.
func viewOf(event *Record) View { return View{Record: event, Known: event.Time.Add(-event.Took())} }

// Views lists the views of which the process was a member, in order.
func (p *Process) Views() (all []View) {
	var last time.Time
	waiting := 0 // all[waiting:] have no Next yet
	for _, r := range p.Records {
		if opening, _ := Opening(r.EventKind(), r.About); opening {
			all = append(all, viewOf(r))
			all[len(all)-1].Before = last
		}
		if r.T != "step" {
			continue
		}
		for last = r.Time; waiting < len(all) && all[waiting].Generation <= r.Generation; waiting++ {
			all[waiting].Next = r.Time
		}
	}
	return all
}
