package locate

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// IsRunDir reports whether a run or a search was started in a directory.
func IsRunDir(dir rundir.Dir) bool {
	signs := []string{dir.Checkpoints(), dir.Roster(), dir.Machines(), rundir.Search(dir).Trials()}
	return slices.ContainsFunc(signs, files.Exists) || dir.StartedBy() != ""
}

// RunsIn returns the runs and searches in a directory and in its subdirectories, sorted by path. A directory that does
// not exist has none.
func RunsIn(parent rundir.Dir) (all []rundir.Dir, err error) {
	dirs, err := parent.Subdirs()
	for _, dir := range dirs {
		below, _ := dir.Subdirs() // it may be a link to a file, or belong to another user
		all = append(append(all, dir), below...)
	}
	all = slices.DeleteFunc(all, func(dir rundir.Dir) bool { return !IsRunDir(dir) || dir.IsInSearch() })
	return all, files.IgnoreMissing(err)
}

// Progress is what the directory of a run or a search has saved.
type Progress struct {
	Step     uint64    // of the newest checkpoint; 0 for a search
	Text     string    // such as "step 120" or "3 of 8 trials"; "" if a run has no checkpoint
	Saved    time.Time // of the newest checkpoint or result
	Finished bool
}

// ProgressOf returns how far a run or a search is. It reads no tensors, and so does not verify them.
func ProgressOf(dir rundir.Dir) (Progress, error) {
	if search := rundir.Search(dir); files.Exists(search.File()) {
		return searchProgress(search)
	}
	found, err := listWithin(dir.Checkpoints(), dir.Checkpoints())
	if err != nil || len(found.Entries) == 0 {
		return Progress{}, err
	}
	last, ok := lastSaveIn(dir)
	if !ok {
		return Progress{}, fmt.Errorf("no intact checkpoint in %s", dir.Checkpoints())
	}
	info, err := os.Stat(last.Path)
	if err != nil {
		return Progress{}, err
	}
	step := last.Manifest.Step
	meta, err := found.Store.Meta(last.Entry)
	if err != nil {
		return Progress{}, err
	}
	text := cmp.Or(nights.Reached(meta), fmt.Sprint("step ", step))
	final, err := found.isFinal(last.Entry)
	return Progress{Step: step, Text: text, Saved: info.ModTime(), Finished: final}, err
}

func searchProgress(dir rundir.Search) (p Progress, err error) {
	s, results, err := LoadSearch(string(dir))
	if err != nil {
		return p, err
	}
	ended := 0
	for _, r := range results {
		if r.Ended() {
			ended++
		}
		if info, err := os.Stat(dir.Trial(r.Trial).TrialResult()); err == nil && info.ModTime().After(p.Saved) {
			p.Saved = info.ModTime()
		}
	}
	p.Text = fmt.Sprintf("%d of %d trials", ended, s.Trials)
	p.Finished = UnfinishedSearch(s, results) == ""
	return p, nil
}
