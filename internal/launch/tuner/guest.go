package tuner

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/ledger"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/tune"
)

// A Spec describes a search to machines that have none of its files. They also get the run.Inputs of its first trial. Later releases must
// read it, so the JSON names are fixed.
type Spec struct {
	Text   []byte `json:"Text"` // of the search file
	Origin Origin `json:"Origin"`
}

// Equal reports whether two specs differ at most in the comments and the layout of their files.
func (s Spec) Equal(other Spec) bool {
	content := func(text []byte) (fields any) {
		if root, err := job.Tree("", text); err != nil || root.Decode(&fields) != nil {
			return text
		}
		return fields
	}
	return s.Origin.label() == other.Origin.label() && reflect.DeepEqual(content(s.Text), content(other.Text))
}

// A Guest is a machine that runs a search from its Spec.
type Guest struct {
	Inputs    run.Inputs
	Listening func(addr string) // receives the address of its gossip
	Met       func()            // is called when it finds another machine

	Unsaved func(ctx context.Context, reason string) // as in fleet.Config
}

// Describe checks a search against its data as [Run] does, and returns its Spec and the job of its first trial. It fails if the trials
// can't share the inputs of that job. The caller has opened the directory.
func (d Dir) Describe(ctx context.Context, s *tune.Search, l run.Loader) (spec Spec, first *job.Job, err error) {
	data := &searchData{loader: l}
	spec.Origin, err = data.fit(ctx, s, d)
	if err = errors.Join(err, data.close()); err != nil {
		return spec, nil, err
	}
	for _, j := range s.Probes() {
		if err := data.checkInputs(j); err != nil {
			return spec, nil, err
		}
	}
	spec.Text, err = files.ReadStored(d.Search(), files.MaxText)
	return spec, data.first, err
}

// checkInputs returns an error unless a trial can train on the inputs of the first trial.
func (d *searchData) checkInputs(j *job.Job) error {
	if field := run.OtherInputs(d.first, j); field != "" {
		return run.Invalid("the trials differ in %s, but hosts and pods get only one version of the data and the initial weights; "+
			"remove that range, or use the flag --join on machines that have the files", field)
	}
	return nil
}

// Restore returns the search of a Spec, and writes the files that the directory lacks to hold it.
func (d Dir) Restore(spec Spec) (*tune.Search, error) {
	s, err := tune.Parse(d.Search(), spec.Text)
	if err != nil {
		return nil, err
	}
	spec.Origin.applyTo(s)
	if !files.Exists(d.Search()) {
		err = write(d.Search(), spec.Text)
	}
	if origin := rundir.Search(d).Origin(); err == nil && !files.Exists(origin) {
		err = files.WriteJSON(origin, spec.Origin)
	}
	return s, err
}

// Inherit gives a trial what all trials share with the run in inputs, if that exists: the ledger, which lists the records of earlier
// runs, and the frozen weights.
func (d Dir) Inherit(trial int, inputs rundir.Dir) error {
	from, to := inputs.Checkpoints(), d.Trial(trial).Checkpoints()
	entries, err := os.ReadDir(from)
	if err != nil {
		return files.IgnoreMissing(err)
	}
	for _, e := range entries {
		source, target := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		switch {
		case files.Exists(target):
		case e.Name() == ledger.Name:
			var text []byte
			if text, err = files.ReadStored(source, ledger.MaxBytes); err == nil {
				err = write(target, text)
			}
		case strings.HasPrefix(e.Name(), "base-"):
			err = linkDir(source, target)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// linkDir atomically creates a directory with hard links to the files of another. That only saves a copy, so it does nothing on a file
// system without such links, or if a file is a symbolic link, whose text would mean another file in the new directory.
func linkDir(from, to string) error {
	partial := filepath.Join(filepath.Dir(to), ".link-"+filepath.Base(to))
	entries, err := os.ReadDir(from)
	if err = errors.Join(err, os.MkdirAll(partial, 0o777)); err != nil {
		return err
	}
	for _, e := range entries {
		if !e.Type().IsRegular() {
			return files.RemoveAll(partial)
		}
		if err := os.Link(filepath.Join(from, e.Name()), filepath.Join(partial, e.Name())); err != nil && !errors.Is(err, fs.ErrExist) {
			return files.RemoveAll(partial)
		}
	}
	if err := files.SyncDir(partial); err != nil {
		return err
	}
	return files.Rename(partial, to)
}
