package journal

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// lineage tracks how the runs in a directory continue each other, and which of their state changes were undone. A run that is extended
// by more epochs gets a new fingerprint, but its journals still count as those of one run. The final state changes of the shorter
// run are then undone, as are those that a rollback discards.
type lineage struct {
	parent    map[string]string // union-find forest of fingerprints; "" for a root
	dirs      map[string]string // by fingerprint: a directory with a journal of that run
	continued map[string]point  // by fingerprint: the latest state from which another run continued
	rollbacks map[uint64]point  // by generation: the state that was restored
	current   string            // fingerprint of the run that started last
	started   time.Time         // of current
}

// point is a state of a run, and the time of the record that refers to it.
type point struct {
	version, step uint64
	at            time.Time
}

// addStart adds a start record of s, and reports whether it undoes state changes.
func (l *lineage) addStart(s *Source, r *Record) (undone bool) {
	if l.parent == nil {
		l.parent, l.dirs, l.continued = map[string]string{}, map[string]string{}, map[string]point{}
	}
	l.dirs[s.Run] = cmp.Or(l.dirs[s.Run], s.Dir)
	root := l.root(s.Run)
	if r.Time.After(l.started) {
		undone = l.current != "" && l.current != s.Run
		l.current, l.started = s.Run, r.Time
	}
	if s.continues == "" {
		return undone
	}
	if earlier := l.root(s.continues); earlier != root {
		l.parent[earlier] = root
	}
	if old, known := l.continued[s.continues]; !known || r.Transition > old.version {
		l.continued[s.continues], undone = point{r.Transition, r.Step, r.Time}, true
	}
	return undone
}

// root returns the representative of a run's lineage. An unknown run starts a new lineage.
func (l *lineage) root(run string) string {
	for l.parent[run] != "" {
		run = l.parent[run]
	}
	if run != "" {
		l.parent[run] = ""
	}
	return run
}

// addRollback reports whether an event is a rollback that was not known yet. The nodes may have recorded different steps; they continued
// from the highest.
func (l *lineage) addRollback(r *Record) bool {
	if old, known := l.rollbacks[r.Generation]; r.EventKind() != report.EventRollback || known && r.Step <= old.step {
		return false
	}
	if l.rollbacks == nil {
		l.rollbacks = map[uint64]point{}
	}
	l.rollbacks[r.Generation] = point{step: r.Step, at: r.Time}
	return true
}

// Fingerprint returns the fingerprint of the run that started last, or "" if none has started.
func (l *lineage) Fingerprint() string { return l.current }

// Superseded reports whether a step or epoch of a run lies after the state from which a later run continued it.
func (l *lineage) Superseded(run string, r *Record) bool {
	if r.T == "epoch" {
		return run != l.current && r.Step > l.continued[run].step
	}
	return run != l.current && r.Transition > l.continued[run].version
}

// RolledBack reports whether a later rollback discarded a step or epoch.
func (l *lineage) RolledBack(r *Record) bool {
	for generation, to := range l.rollbacks {
		if r.Generation <= generation && r.Step > to.step && r.Time.Before(to.at) {
			return true
		}
	}
	return false
}

// ErrSeveralRuns means that a directory has journals of more than one run.
var ErrSeveralRuns = errors.New("the journals belong to several runs")

// CheckOneRun returns an error that wraps ErrSeveralRuns if the journals belong to runs that don't continue each other.
func (m *Merger) CheckOneRun() error {
	if roots := slices.DeleteFunc(slices.Collect(maps.Values(m.parent)), func(p string) bool { return p != "" }); len(roots) <= 1 {
		return nil
	}
	in := slices.Compact(slices.Sorted(maps.Values(m.dirs)))
	return fmt.Errorf("%s: %w (in %s): specify the directory of one run", m.dir, ErrSeveralRuns, strings.Join(in, ", "))
}
