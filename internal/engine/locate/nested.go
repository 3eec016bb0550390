package locate

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// A lastSave is the checkpoint with the most steps in a run directory. File times decide nothing, since a copy of the
// directory changes them.
type lastSave struct {
	dir rundir.Dir
	checkpoint.Entry
}

// compareProgress orders checkpoints by how far they have trained.
func compareProgress(a, b checkpoint.Entry) int {
	return cmp.Or(cmp.Compare(a.Manifest.Step, b.Manifest.Step), cmp.Compare(a.Transition, b.Transition))
}

// lastSaveIn reports false if a directory has no checkpoint that can be read.
func lastSaveIn(dir rundir.Dir) (last lastSave, ok bool) {
	found, err := listWithin(dir.Checkpoints(), dir.Checkpoints())
	if err != nil {
		return last, false
	}
	if runs, err := found.Store.Trajectories(); err == nil { // each night counts its steps from 0
		if current := nights.Current(found.Store, runs); current != nil {
			found.keepRun(*current)
		}
	}
	for _, e := range found.Entries {
		if e.Err == nil && compareProgress(e, last.Entry) >= 0 {
			last, ok = lastSave{dir, e}, true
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
	slices.SortStableFunc(all, func(a, b lastSave) int { return compareProgress(b.Entry, a.Entry) })
	return all
}

// OtherRuns returns a remark if a run directory has, besides its own run, other runs in subdirectories. Otherwise it
// returns "". The remark is a warning if one of them has trained further.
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
	if compareProgress(other.Entry, own.Entry) <= 0 {
		return fmt.Sprintf("%s, and not the one in %s, at step %d", took, other.dir, other.Manifest.Step)
	}
	return fmt.Sprintf("warning: %s. The one in %s is newer, at step %d; to use it, name that directory",
		took, other.dir, other.Manifest.Step)
}

// NewestRun is like [rundir.NewestCheckpoints], but the file times only select the job. Of the runs of that job, which
// may differ in when they end, it returns the one with the most steps.
func NewestRun() (dir rundir.Dir, path string) {
	dir, path = rundir.NewestCheckpoints()
	if path == "" {
		return "", ""
	}
	own := runsIn(dir)
	i := slices.IndexFunc(own, func(r checkpoint.Run) bool { return filepath.Dir(r.Newest.Path) == path })
	if i < 0 { // the caller reports what is wrong with it
		return dir, path
	}
	top := dir
	if above := filepath.Dir(string(dir)); above != rundir.Parent {
		top = rundir.Dir(above)
	}
	below, _ := top.Subdirs() // it has just been listed
	newest := own[i]
	for _, d := range append(below, top) {
		for _, r := range runsIn(d) {
			sameJob := r.ID == newest.ID || job.DiffersInEnd(r.Job, newest.Job)
			if sameJob && compareProgress(r.Newest, newest.Newest) > 0 {
				dir, newest = d, r
			}
		}
	}
	return dir, filepath.Dir(newest.Newest.Path)
}

// runsIn returns the runs with checkpoints in a run directory, or none if it cannot be read.
func runsIn(dir rundir.Dir) []checkpoint.Run {
	store, err := checkpoint.Open(checkpoint.OS(), dir.Checkpoints())
	if err != nil {
		return nil
	}
	runs, _ := store.Trajectories() // most subdirectories have no checkpoints
	return runs
}
