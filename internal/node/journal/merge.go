package journal

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/rundir"
)

// Merger reads the journals of all nodes in a run directory, even while they are being written. It tracks which run each record
// belongs to, and which state changes were undone later.
type Merger struct {
	Sources   []*Source  // in the order in which they were found
	Processes []*Process // of all nodes

	dir   string
	night string // the fingerprint of the night to read, if a journal has it; otherwise that is the latest
	lineage
}

// Source is the journal of one node.
type Source struct {
	*Tail
	Dir  string // of the node
	Node string // name in the last start record read so far, or else the name of Dir
	Run  string // fingerprint in that record; "" before the first start

	Process *Process // the one that wrote the last record read so far

	continues string // fingerprint of the run that the next start continues
	isNight   bool   // Run is a night of a job with periods
}

// NewMerger returns a Merger for the directory of one node, or for a directory with a subdirectory for each node.
func NewMerger(dir string) *Merger { return &Merger{dir: dir} }

// ReadAll calls each for all intact records of a new Merger, one journal after another. A record is valid only during the call. The error
// wraps fs.ErrNotExist if there is no journal.
func (m *Merger) ReadAll(each func(*Source, *Record)) error {
	_, err := m.read(true, each)
	return err
}

// Update is like ReadAll, but reads only the lines that were completed since the last call. If these undo earlier records, or a journal
// was replaced, it calls reset and reads all journals from the start.
func (m *Merger) Update(reset func(), each func(*Source, *Record)) error {
	again, err := m.read(false, each)
	if errors.Is(err, ErrReplaced) {
		m.lineage, again, err = lineage{}, true, nil
	}
	for again && err == nil {
		m.Sources, m.Processes = nil, nil
		reset()
		again, err = m.read(false, each)
	}
	return err
}

// read reports whether a new record undoes state changes. final is as in Tail.scan.
func (m *Merger) read(final bool, each func(*Source, *Record)) (undone bool, err error) {
	paths, err := Paths(m.dir)
	if err == nil {
		paths, err = m.nightPaths(paths)
	}
	if err != nil {
		return false, err
	}
	for _, path := range paths {
		s := m.source(path)
		if err := s.next(final, func(r *Record) {
			if !r.Flawed {
				undone = m.add(s, r) || undone
				each(s, r)
			}
		}); err != nil {
			return false, err
		}
	}
	return undone, nil
}

// source returns the Source of a path, and adds it if it is new.
func (m *Merger) source(path string) *Source {
	if i := slices.IndexFunc(m.Sources, func(s *Source) bool { return s.path == path }); i >= 0 {
		return m.Sources[i]
	}
	s := &Source{Tail: NewTail(path), Dir: filepath.Dir(path), Node: filepath.Base(filepath.Dir(path))}
	m.Sources = append(m.Sources, s)
	return s
}

// add reports whether a record undoes state changes.
func (m *Merger) add(s *Source, r *Record) (undone bool) {
	if s.Process.begins(r) {
		s.Process = &Process{Source: s, First: r.Time}
		m.Processes = append(m.Processes, s.Process)
	}
	s.Process.add(r)
	switch {
	case r.T == "open":
		s.continues = ""
	case r.T == "event":
		s.continues = cmp.Or(r.Run, s.continues)
		return m.addRollback(r)
	case r.T == "start":
		s.Run, s.Node, s.isNight = r.Text, cmp.Or(r.Node, s.Node), r.Night != nil
		return m.addStart(s, r)
	}
	return false
}

// Flaws lists the lines of all journals that were changed, removed, inserted or moved.
func (m *Merger) Flaws() (all []Flaw) {
	for _, s := range m.Sources {
		all = append(all, s.Flaws()...)
	}
	return all
}

// Lines counts the lines of all journals that are incomplete (see Tail.Torn), and those that old versions wrote without a checksum.
func (m *Merger) Lines() (torn, old int) {
	for _, s := range m.Sources {
		torn, old = torn+s.Torn(), old+s.old
	}
	return torn, old
}

// noRunError is fs.ErrNotExist for a directory without journals.
type noRunError struct {
	dir       string
	unfetched error // see rundir.Dir.CheckFetched
}

func (e noRunError) Error() string {
	if e.unfetched != nil {
		return fmt.Sprintf("cannot find a journal in %s: %v", e.dir, e.unfetched)
	}
	return fmt.Sprintf("%s is not a run directory: there is no %s in it or its subdirectories", e.dir, rundir.JournalName)
}
func (e noRunError) Unwrap() error { return fs.ErrNotExist }

// Paths returns the journals in a directory and in its subdirectories. The error wraps fs.ErrNotExist if there is none.
func Paths(dir string) (found []string, err error) {
	info, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}
	dirs, err := rundir.Dir(dir).WithNodes()
	if err != nil && info.IsDir() {
		return nil, err
	}
	for _, d := range dirs {
		if _, err := os.Stat(d.Journal()); err == nil {
			found = append(found, d.Journal())
		}
	}
	if len(found) == 0 {
		return nil, noRunError{dir, rundir.Dir(dir).CheckFetched()}
	}
	return found, nil
}
