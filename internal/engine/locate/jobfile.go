package locate

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// JobPointerName is the file in a run directory that holds the path of the job file with which the run was started.
const JobPointerName = "job-file"

// JobFile returns the job file of the run that a checkpoint belongs to, or "" if it is unknown.
func JobFile(checkpoint string) string {
	if checkpoint == "" {
		return ""
	}
	dir := checkpoint
	for range 4 { // the levels of RUN/checkpoints/FINGERPRINT/VERSION
		if path, err := os.ReadFile(filepath.Join(dir, JobPointerName)); err == nil {
			return strings.TrimSuffix(string(path), "\n")
		}
		if path := filepath.Join(dir, TrialJobName); files.Exists(path) { // dir is a trial of a search
			return path
		}
		dir = filepath.Join(dir, "..")
	}
	return ""
}

// ImageDir returns the directory of the image files that the table of a job refers to, or "" if there is none. Checkpoints don't
// store it, since no result depends on it.
func ImageDir(jobFile string) string {
	j, err := job.Load(jobFile)
	if err != nil { // the file may have been deleted, or be on another machine
		return ""
	}
	if table, ok := j.Data.(*dataset.CSV); ok {
		return table.Directory
	}
	return ""
}
