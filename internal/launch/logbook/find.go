package logbook

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// RunsIn returns what the user of a directory takes for its runs, the oldest first. If a client keeps its runs there,
// these are the directories with a logbook, and the fits that no logbook names, as those of earlier releases.
// Otherwise it is only the directory itself.
func RunsIn(dir rundir.Dir) []rundir.Dir {
	if files.Exists(dir.Logbook()) || files.Exists(dir.Journal()) {
		return []rundir.Dir{dir}
	}
	below, _ := dir.Subdirs() // whoever opens the directory reports the error
	var found []rundir.Dir
	named := map[rundir.Dir]bool{}
	for _, d := range below {
		if book, err := Open(d); err == nil {
			found = append(found, d)
			for _, p := range book.parts {
				named[p.dir] = true
			}
		}
	}
	for _, d := range below {
		if _, err := journal.Paths(string(d)); err == nil && files.Exists(d.Legend()) && !named[d] {
			found = append(found, d)
		}
	}
	if found == nil {
		return []rundir.Dir{dir}
	}
	slices.SortFunc(found, func(a, b rundir.Dir) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) })
	return slices.Compact(found)
}
