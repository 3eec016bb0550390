package tuner

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/observe/tensorboard"
	"github.com/dlnode/dlnode/tune"
)

// Dir is the directory of a search. Each file is written atomically, so it can be read while the search runs, and after a crash.
type Dir rundir.Search

// Search returns the path of the search file.
func (d Dir) Search() string { return rundir.Search(d).File() }

// Trial returns the run directory of a trial.
func (d Dir) Trial(trial int) rundir.Dir { return rundir.Search(d).Trial(trial) }

// Job returns the path of a trial's job file.
func (d Dir) Job(trial int) string { return d.Trial(trial).TrialJob() }

// trials returns the numbers of the trials that have a directory.
func (d Dir) trials() (all []int, err error) {
	entries, err := os.ReadDir(rundir.Search(d).Trials())
	for _, e := range entries {
		if trial, err := strconv.Atoi(e.Name()); err == nil {
			all = append(all, trial)
		}
	}
	return all, files.IgnoreMissing(err)
}

// save writes a result.
func (d Dir) save(r tune.Result) error {
	return write(d.Trial(r.Trial).TrialResult(), append(r.Canonical(), '\n'))
}

// saveJob writes the job file of a trial. Files of a different job in its directory are removed.
func (d Dir) saveJob(trial int, text []byte) error {
	path := d.Job(trial)
	old, err := files.ReadStored(path, files.MaxText)
	if err == nil && bytes.Equal(old, text) {
		return nil
	}
	if err == nil { // without a job there can be the result of another machine
		err = files.RemoveAll(string(d.Trial(trial)))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return write(path, text)
}

// prune removes all of a trial but its job file, its result, its logs and its event files for TensorBoard.
func (d Dir) prune(trial int) error {
	l := d.Trial(trial)
	nodes, err := filepath.Glob(string(l.Node(rundir.NodePrefix + "*")))
	for _, node := range nodes {
		err = errors.Join(err, pruneNode(node))
	}
	return errors.Join(err, files.RemoveAll(l.Checkpoints()))
}

func pruneNode(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	events := func(e fs.DirEntry) bool { return tensorboard.Wrote(e.Name()) }
	if !slices.ContainsFunc(entries, events) {
		return files.RemoveAll(dir)
	}
	for _, e := range entries {
		if !events(e) {
			err = errors.Join(err, files.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// write replaces a file, and makes its directory.
func write(path string, text []byte) error { return files.Write(path, bytes.NewReader(text)) }

// Has reports whether the directory has this search, perhaps with another number of trials.
func (d Dir) Has(s *tune.Search) bool {
	before, _, err := locate.LoadSearch(string(d))
	return err == nil && len(s.Changes(before)) == 0
}

// MismatchError reports a directory that has a different search, or one that started with other data or weights.
type MismatchError struct{ error }

// Open locks the directory, and starts a search in it or resumes the one that is there. text is the search file.
func (d Dir) Open(s *tune.Search, text []byte) (*rundir.Lock, error) {
	lock, err := rundir.Acquire(string(d), "tune")
	if err != nil {
		return nil, err
	}
	if err := d.saveSearch(s, text); err != nil {
		return nil, errors.Join(MismatchError{err}, lock.Release())
	}
	return lock, nil
}

// saveSearch writes the search file, unless the directory has a search that has begun, and whose trials s can't keep.
func (d Dir) saveSearch(s *tune.Search, text []byte) error {
	if err := d.completeGrowth(); err != nil {
		return err
	}
	origin := rundir.Search(d).Origin()
	if begun := files.Exists(rundir.Search(d).Trials()) || files.Exists(rundir.Dir(d).Machines()); !begun && files.Exists(origin) {
		return errors.Join(files.Remove(origin), write(d.Search(), text)) // the earlier search was rejected, or only printed its manifests
	}
	old, err := files.ReadStored(d.Search(), files.MaxText)
	if errors.Is(err, fs.ErrNotExist) {
		return write(d.Search(), text)
	}
	if err != nil || bytes.Equal(old, text) {
		return err
	}
	before, err := tune.Parse(d.Search(), old)
	if err != nil {
		return fmt.Errorf("the search in %s can't be resumed: %w", d, err)
	}
	changes := s.Changes(before)
	if len(changes) == 0 {
		return write(d.Search(), text)
	}
	err = d.grow(before, s, text)
	if errors.Is(err, errOtherTrials) {
		return fmt.Errorf("the search in %s (there) has different trials than %s (here); "+
			"start a new search with %s, or revert these changes:\n  %s",
			d, s.File, d.another(), strings.Join(changes, "\n  "))
	}
	return err
}

// another returns the flag that starts a new search beside the one in the directory.
func (d Dir) another() advice.Command { return advice.Flag("dir", rundir.Dir(d).Beside("")) }
