package main

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/logbook"
	"github.com/dlnode/dlnode/internal/launch/runlog"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/observe"
)

// openLog reads the journals of a run, and prints which lines can't be used.
func (m *Main) openLog(dir string, open func(dir string) (*runlog.Log, error)) (*runlog.Log, error) {
	l, err := open(dir)
	if errors.Is(err, journal.ErrSeveralRuns) {
		return nil, exit(codeForeign, err)
	}
	if err != nil {
		return nil, exit(codeData, suggestRun(err))
	}
	m.noteOtherRuns(dir)
	m.reportLines(dir, l.Flaws, l.Torn)
	if l.Old > 0 {
		m.notef("%s: %s without checksums, written by an older dlnode release", dir, ui.Plural(l.Old, "journal line"))
	}
	return l, nil
}

// maxFlaws is the maximum number of corrupt journal lines that are printed.
const maxFlaws = 8

// reportLines prints which journal lines were changed after they were written, and how many are incomplete.
func (m *Main) reportLines(dir string, flaws []journal.Flaw, torn int) {
	for _, f := range flaws[:min(maxFlaws, len(flaws))] {
		m.notef("%v", f)
	}
	if n := len(flaws) - maxFlaws; n > 0 {
		m.notef("and %s more like these", ui.Plural(n, "line"))
	}
	if torn > 0 {
		m.notef("%s: skipped %s left incomplete by a killed node", dir, ui.Plural(torn, "journal line"))
	}
}

// openHistory opens the journals of a run for its curves.
func openHistory(dir string) (*observe.History, error) {
	h, err := observe.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, exit(codeData, suggestRun(err))
	}
	return h, err
}

// readRuns reads the journals of runs, and prints which lines can't be used. No two of the runs have the same name.
func (m *Main) readRuns(dirs []string) (runs []*observe.Run, epochs [][]observe.Ended, err error) {
	var paths []string
	for _, dir := range dirs {
		clusters := clustersIn(dir)
		for _, cluster := range clusters {
			r, ended, err := readCluster(cluster)
			if err != nil {
				return nil, nil, err
			}
			runs, epochs, paths = append(runs, r), append(epochs, ended), append(paths, string(cluster))
		}
		if len(clusters) > 0 {
			continue
		}
		h, err := openHistory(dir)
		if err != nil {
			return nil, nil, err
		}
		if dispatch.IsDispatched(dir) {
			m.noteCopy(dir)
		}
		m.noteOtherRuns(dir)
		m.reportLines(dir, h.Flaws(), h.Torn())
		r := h.Run()
		if r.Legend, err = legend.Read(rundir.Dir(dir).Legend()); err != nil {
			m.notef("%s is shown with the names and epochs of its job: %v", dir, err)
		}
		runs, epochs, paths = append(runs, &r), append(epochs, h.Epochs()), append(paths, dir)
	}
	makeNamesUnique(runs, paths)
	return runs, epochs, nil
}

// clustersIn returns the directories of PyTorch's clusters. Only their logbooks name the results and the epochs.
func clustersIn(dir string) []rundir.Dir {
	return slices.DeleteFunc(logbook.RunsIn(rundir.Dir(dir)), func(d rundir.Dir) bool {
		return !files.Exists(d.Logbook()) || files.Exists(d.Legend())
	})
}

func readCluster(dir rundir.Dir) (_ *observe.Run, epochs []observe.Ended, err error) {
	book, err := logbook.Open(dir)
	if err != nil {
		return nil, nil, exit(codeData, err)
	}
	r, err := book.Read()
	for _, e := range r.Epochs {
		epochs = append(epochs, observe.Ended{Epoch: e})
	}
	return &r, epochs, err
}

// makeNamesUnique names runs by their whole paths if their directories have the same name.
func makeNamesUnique(runs []*observe.Run, dirs []string) {
	count := map[string]int{}
	for _, r := range runs {
		count[r.Name]++
	}
	for i, r := range runs {
		if count[r.Name] > 1 || strings.Trim(r.Name, ".") == "" {
			r.Name = dirs[i]
		}
	}
}

// noteCopy says that the journals of a run on other machines are only a copy, and how old a stale one is.
func (m *Main) noteCopy(dir string) {
	var copied time.Time
	nodes, _ := rundir.Dir(dir).WithNodes() // the journals have just been read
	for _, node := range nodes {
		if info, err := os.Stat(node.Journal()); err == nil && info.ModTime().After(copied) {
			copied = info.ModTime()
		}
	}
	age := cmp.Or(ui.AgeText(time.Since(copied)), "current")
	m.notef("%s is on other machines, and this copy is %s. Unless its command is attached, this one updates the copy:\n  %s",
		dir, age, advice.Dlnode("fetch", dir))
}
