package run

import (
	"path/filepath"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/trait"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// A Source is a file, a directory or a pattern that a command or a run reads.
type Source struct {
	Path    string
	IsTable bool // any file with records that Path includes becomes a part of the table
	IsText  bool // a file of any format that Path includes is read
}

// DataSources returns the sources that the data of a job names.
func DataSources(data any) (all []Source) {
	spec, _ := data.(dataset.Spec) // a run that a Go program has trained may have none
	for _, path := range trait.Paths(spec) {
		all = append(all, Source{Path: path, IsTable: dataset.Describe(spec).Table && path != imageDir(spec)})
	}
	return all
}

func imageDir(spec dataset.Spec) string {
	if table, ok := spec.(*dataset.CSV); ok {
		return table.Directory
	}
	return ""
}

// JobSources returns the sources of a job's data and of its initial weights.
func JobSources(j *job.Job) []Source {
	all := DataSources(j.Data)
	if j.Pretrained != nil {
		all = append(all, Source{Path: j.Pretrained.From})
	}
	if j.Weights != nil {
		all = append(all, Source{Path: j.Weights.From})
	}
	return all
}

// SourcesOf returns the job files and the [JobSources] of a run, of one of its checkpoints or of a search's best
// trial, in all places where they may be. It returns nil for any other path.
func SourcesOf(path string) (all []Source) {
	dir := rundir.Of(path)
	if files.Exists(rundir.Search(path).File()) {
		if best, err := locate.Find(path); err == nil { // opening the model reports the error
			dir = rundir.Of(best.Entries[0].Path)
		}
	}
	for _, file := range dir.JobFiles() {
		all = append(all, Source{Path: file})
		j, err := job.Load(file)
		if err != nil { // the user may be editing the original
			continue
		}
		for _, source := range JobSources(j) {
			if filepath.IsAbs(source.Path) {
				all = append(all, source)
				continue
			}
			for _, work := range dir.WorkDirs() {
				all = append(all, Source{Path: filepath.Join(work, source.Path), IsTable: source.IsTable})
			}
		}
	}
	return all
}
