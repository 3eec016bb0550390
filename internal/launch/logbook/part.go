package logbook

import (
	"errors"
	"io/fs"
	"time"

	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/observe"
)

// A part is one of the runs of a logbook.
type part struct {
	entry            // that has announced it
	dir   rundir.Dir // of its journals

	history *observe.History // nil until it has a journal
	run     observe.Run      // as it is shown by itself
	isFinal bool             // whether its journals have been read to their end
}

// read reads the journals, if there are any. isPast says that the client is done with the run.
func (p *part) read(isPast bool) (err error) {
	if p.isFinal {
		return nil
	}
	if p.history == nil {
		p.history, err = observe.Open(string(p.dir))
	} else {
		_, err = p.history.Poll()
	}
	if errors.Is(err, fs.ErrNotExist) { // its nodes have not started, or the client is moving the journals
		return nil
	} else if err != nil {
		return err
	}
	r := p.history.Run()
	if p.Curves {
		var about observe.Run
		about, err = runner.ReadAbout(p.dir)
		r.Layers, r.Settings, r.Given, r.Legend = about.Layers, about.Settings, about.Given, about.Legend
	}
	if r.Scalars == nil && r.Legend != nil { // the client may end the first epoch before the nodes do
		for _, m := range r.Legend.Metrics {
			r.Scalars = append(r.Scalars, m.Scalar)
		}
	}
	p.run, p.isFinal = r.Shown(), isPast && r.State != training
	return err
}

// move makes the part read its journals from another directory.
func (p *part) move(to rundir.Dir) { p.dir, p.history, p.isFinal = to, nil, false }

// progress returns that of the run, which is zero until it has a journal.
func (p *part) progress() observe.Progress {
	if p.run.Progress == nil {
		return observe.Progress{}
	}
	return *p.run.Progress
}

// elapsed returns the time of the run at a moment, or 0 if it has no journal.
func (p *part) elapsed(t time.Time) float64 {
	if p.history == nil {
		return 0
	}
	return p.history.Elapsed(t)
}
