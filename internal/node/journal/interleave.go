package journal

import (
	"cmp"
	"iter"
)

// interleave reads the journals again, as far as ReadAll has read them, and calls each for their intact records. It merges the
// journals by time and keeps the order within each. Steps that a later run has superseded are left out. Only one record of each
// journal is in memory at a time; it is valid during the call.
func (m *Merger) interleave(each func(*Source, *Record)) (err error) {
	next, heads := make([]func() (*Record, bool), len(m.Sources)), make([]*Record, len(m.Sources))
	for i, s := range m.Sources {
		var stop func()
		next[i], stop = iter.Pull(func(yield func(*Record) bool) {
			failed := m.reread(s, yield)
			err = cmp.Or(err, failed)
		})
		defer stop()
		heads[i], _ = next[i]()
	}
	for {
		first := -1
		for i, r := range heads {
			if r != nil && (first < 0 || r.Time.Before(heads[first].Time)) {
				first = i
			}
		}
		if first < 0 {
			return err
		}
		each(m.Sources[first], heads[first])
		heads[first], _ = next[first]()
	}
}

// reread yields the records of one journal for interleave.
func (m *Merger) reread(s *Source, yield func(*Record) bool) error {
	run, more := "", true
	return NewTail(s.path).next(true, func(r *Record) {
		if r.Flawed || r.Line > s.lines || !more {
			return
		}
		if r.T == "start" {
			run = r.Text
		}
		if r.T != "step" || !m.Superseded(run, r) {
			more = yield(r)
		}
	})
}
