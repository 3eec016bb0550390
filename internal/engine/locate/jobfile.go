package locate

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// A run directory says with these files how its run was last started. Older runs have only the first.
const (
	JobPointerName = "job-file"            // the absolute path of the job file
	jobCopyName    = "job-as-started.yaml" // its content
	workDirName    = "work-dir"            // the working directory: on one line relative to the run directory, and on the next absolute
)

// RememberJob records in a run directory the job file and the working directory with which its run is started.
func RememberJob(dir, file string) error {
	work, err := os.Getwd()
	if err != nil {
		return err
	}
	absolute := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(work, path)
	}
	relative, otherVolume := filepath.Rel(absolute(dir), work)
	if otherVolume != nil {
		relative = work
	}
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return err
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return errors.Join(
		files.Replace(filepath.Join(dir, JobPointerName), []byte(absolute(file)+"\n")),
		files.Replace(filepath.Join(dir, jobCopyName), text),
		files.Replace(filepath.Join(dir, workDirName), []byte(filepath.ToSlash(relative)+"\n"+work+"\n")))
}

// runDirOf returns the directory of the run or the trial that a checkpoint belongs to, or "" if there is none that knows its job.
func runDirOf(checkpoint string) string {
	if checkpoint == "" {
		return ""
	}
	dir := checkpoint
	for range 4 { // the levels of RUN/checkpoints/FINGERPRINT/VERSION
		isTrial := files.Exists(filepath.Join(dir, TrialJobName)) && files.Exists(SearchFile(filepath.Join(dir, "..", "..")))
		if isTrial || files.Exists(filepath.Join(dir, JobPointerName)) {
			return dir
		}
		dir = filepath.Join(dir, "..")
	}
	return ""
}

// lines returns the lines of a file in a run directory, or nil if it can't be read.
func lines(dir, name string) []string {
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil || dir == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// JobFiles returns the files that may hold the job of a checkpoint's run: the run's own copy, and then the original, which may have been
// edited, or moved with its project.
func JobFiles(checkpoint string) []string {
	dir := runDirOf(checkpoint)
	if dir == "" {
		return nil
	}
	original := lines(dir, JobPointerName)
	if original == nil {
		return []string{filepath.Join(dir, TrialJobName)}
	}
	all := []string{filepath.Join(dir, jobCopyName), original[0]}
	for _, work := range WorkDirs(checkpoint) {
		all = append(all, filepath.Join(work, filepath.Base(original[0])))
	}
	if all = existing(all); all != nil {
		return all
	}
	return original // for the error
}

// JobFile returns the first of the JobFiles, or "" if there are none.
func JobFile(checkpoint string) string { return cmp.Or(JobFiles(checkpoint)...) }

// WorkDirs returns the directories from which the relative paths in the job of a checkpoint's run may start, the most likely first. What
// is found there must be verified, since the run or its project may have been moved.
func WorkDirs(checkpoint string) []string {
	dir := runDirOf(checkpoint)
	all := lines(dir, workDirName)
	if all != nil && !filepath.IsAbs(all[0]) {
		all[0] = filepath.Join(dir, all[0])
	}
	if all = existing(all); all != nil {
		return all
	}
	for _, file := range lines(dir, JobPointerName) {
		all = append(all, filepath.Dir(file), filepath.Dir(filepath.Dir(file)))
	}
	for up := 0; up < 4 && dir != ""; up++ { // as far as from runs/SEARCH/trials/NUMBER
		dir = filepath.Join(dir, "..")
		all = append(all, dir)
	}
	return existing(append(all, "."))
}

// existing returns the paths that exist, each file once.
func existing(paths []string) (found []string) {
	var seen []fs.FileInfo
	for _, path := range paths {
		info, err := os.Stat(path)
		if err == nil && !slices.ContainsFunc(seen, func(other fs.FileInfo) bool { return os.SameFile(info, other) }) {
			seen = append(seen, info)
			found = append(found, path)
		}
	}
	return found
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
