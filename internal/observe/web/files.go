package web

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/dlnode/dlnode/observe"
)

// Files is a Source for runs that are read from their directories, and for a hyperparameter search. It follows runs in progress.
type Files struct {
	Runs   []*File
	Search func() (*observe.Search, error) // optional
	Log    *slog.Logger

	search *observe.Search
	failed []string // errors that were logged
}

// File is a run that is read from its directory.
type File struct {
	ID      string      // unique among the runs of the page, even if a job was trained twice
	About   observe.Run // as for Node.Describe, with a Name if that of the directory is not unique
	Dir     string      // in which the run may have scores; optional
	History History
	Add     func(*observe.Run) error // adds data from other files; optional

	// Shown replaces History for a run that its client describes. It returns the run as observe.Run.Shown does.
	Shown func() (observe.Run, error)

	run   observe.Run
	first string // the fingerprint of the first run that was read
}

// Knows implements Source. There are no other pages.
func (f *Files) Knows(string) bool { return false }

// Read implements Source.
func (f *Files) Read(context.Context) (u observe.Update) {
	for _, r := range f.Runs {
		u.Runs = append(u.Runs, f.shown(r))
	}
	if f.Search != nil {
		s, err := f.Search()
		f.warn(err)
		if s != nil {
			f.search = s
		}
		u.Search = f.search
	}
	return u
}

// shown reads a run, as far as it can.
func (f *Files) shown(r *File) observe.Run {
	if r.Shown != nil {
		run, err := r.Shown()
		f.warn(err)
		run.ID, run.Name = r.id(run), cmp.Or(r.About.Name, run.Name)
		return run
	}
	f.warn(r.read())
	f.warn(addScores(&r.run, r.Dir))
	return r.aged().Shown()
}

// warn logs an error once.
func (f *Files) warn(err error) {
	if err != nil && !slices.Contains(f.failed, err.Error()) {
		f.failed = append(f.failed, err.Error())
		f.Log.Warn("the page is not up to date", "error", err)
	}
}

// aged returns the run, with the age of its progress if that is stale.
func (r *File) aged() observe.Run {
	shown := r.run
	h, ok := r.History.(interface {
		Age() time.Duration
		Abandoned() bool
	})
	if !ok || shown.Progress == nil {
		return shown
	}
	age := h.Age()
	if shown.State != "stopped" || !h.Abandoned() {
		markStale(&shown, age)
		return shown
	}
	shown.State = unreachable // its nodes were killed, or this is an old copy of its directory
	if age > 0 {
		shown.Waiting = ageText(age)
	}
	return shown
}

// id returns the ID on the page of a run that was read from the journals. A directory may get another run, as it does
// each night with periods, whose steps and epochs must not be merged with those of the earlier one.
func (r *File) id(read observe.Run) string {
	if r.first = cmp.Or(r.first, read.ID); read.ID == r.first {
		return r.ID
	}
	return r.ID + " " + read.ID
}

// read reads what was written since the last call.
func (r *File) read() error {
	news, err := r.History.Poll()
	if err != nil {
		return err
	}
	if r.run.ID == "" || isNews(news) {
		r.run = r.History.Run()
		r.run.ID = r.id(r.run)
		r.run.Layers, r.run.Settings, r.run.Given = r.About.Layers, r.About.Settings, r.About.Given
		r.run.Name, r.run.Tokens, r.run.Legend = cmp.Or(r.About.Name, r.run.Name), r.About.Tokens, r.About.Legend
	}
	if r.Add != nil {
		return r.Add(&r.run)
	}
	return nil
}
