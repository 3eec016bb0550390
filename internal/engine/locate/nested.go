package locate

import (
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/rundir"
)

// A lastSave is the checkpoint that was written last in a run directory.
type lastSave struct {
	dir rundir.Dir
	checkpoint.Entry
	at time.Time
}

// lastSaveIn reports false if a directory has no checkpoint that can be read.
func lastSaveIn(dir rundir.Dir) (last lastSave, ok bool) {
	found, err := listWithin(dir.Checkpoints(), dir.Checkpoints())
	if err != nil {
		return last, false
	}
	for _, e := range found.Entries {
		if info, err := os.Stat(e.Path); err == nil && e.Err == nil && !info.ModTime().Before(last.at) {
			last, ok = lastSave{dir, e, info.ModTime()}, true
		}
	}
	return last, ok
}

// runsBelow returns the subdirectories of a directory that have their own checkpoints, the newest first. dlnode run
// creates one for each node.
func runsBelow(dir rundir.Dir) (all []lastSave) {
	below, _ := dir.Subdirs() // the caller reports a directory that can't be read
	for _, sub := range below {
		if last, ok := lastSaveIn(sub); ok {
			all = append(all, last)
		}
	}
	slices.SortStableFunc(all, func(a, b lastSave) int { return b.at.Compare(a.at) })
	return all
}

// OtherRuns returns a remark if a run directory has, besides its own run, other runs in subdirectories. Otherwise it
// returns "". The remark is a warning if one of them is newer.
func OtherRuns(path string) string {
	others := runsBelow(rundir.Dir(path))
	if others == nil {
		return ""
	}
	own, ok := lastSaveIn(rundir.Dir(path))
	others = slices.DeleteFunc(others, func(other lastSave) bool {
		return other.Manifest.Trajectory == own.Manifest.Trajectory && other.Transition <= own.Transition
	})
	if !ok || len(others) == 0 {
		return ""
	}
	took := fmt.Sprintf("%s has several runs; using its own, at step %d", path, own.Manifest.Step)
	other := others[0]
	if other.at.Before(own.at) {
		return fmt.Sprintf("%s, and not the older one in %s", took, other.dir)
	}
	return fmt.Sprintf("warning: %s. The one in %s is newer, at step %d; to use it, name that directory",
		took, other.dir, other.Manifest.Step)
}
