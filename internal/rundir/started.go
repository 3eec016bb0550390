package rundir

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// RememberJob records the job file and the working directory with which the run is started. The working directory is
// stored on two lines: relative to d, and absolute.
func (d Dir) RememberJob(file string) error {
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
	relative, err := filepath.Rel(absolute(string(d)), work)
	if err != nil { // they are on different volumes
		relative = work
	}
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return err
	}
	text, err := files.ReadFile(file, files.MaxText)
	if err != nil {
		return err
	}
	copied := d.path(jobCopyName)
	return errors.Join(
		files.Replace(d.path(JobPointerName), []byte(absolute(file)+"\n")),
		files.WriteAs(copied, bytes.NewReader(text), files.PermOfCopy(copied, file)),
		files.Replace(d.path(workDirName), []byte(filepath.ToSlash(relative)+"\n"+work+"\n")))
}

// maxPaths is the size of the largest file that holds a path or two, in bytes.
const maxPaths = 256 << 10

// lines returns the lines of a file in d, or nil if it can't be read or d is "".
func (d Dir) lines(name string) []string {
	text, err := files.ReadStored(d.path(name), maxPaths)
	if err != nil || d == "" {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
}

// StartedBy returns the absolute path of the job file with which the run was last started, or "" if that is unknown.
func (d Dir) StartedBy() string { return strings.TrimSpace(cmp.Or(d.lines(JobPointerName)...)) }

// JobFiles returns the files that may hold the job of the run: its own copy, which runs of earlier releases lack, and
// then the original, which may have been edited, or moved with its project. d may be "". The run has chosen these
// paths, so none of them is a pipe, a device, or a link that leads out of the run.
func (d Dir) JobFiles() []string {
	if d == "" {
		return nil
	}
	original := d.StartedBy()
	if original == "" { // a trial has no such record, and that of a run may be unreadable
		own := d.TrialJob()
		if !d.IsTrial() && files.Exists(d.path(jobCopyName)) {
			own = d.path(jobCopyName)
		}
		return slices.DeleteFunc([]string{own}, d.isRefused)
	}
	all := []string{d.path(jobCopyName), original}
	for _, work := range d.WorkDirs() {
		all = append(all, filepath.Join(work, filepath.Base(original)))
	}
	if all = existing(slices.DeleteFunc(all, d.isRefused)); all != nil {
		return all
	}
	return slices.DeleteFunc([]string{original}, d.isRefused) // for the error
}

// isRefused reports whether one of the JobFiles must not be opened. The original is the user's, and may be a link.
func (d Dir) isRefused(file string) bool {
	if file == d.TrialJob() || file == d.path(jobCopyName) {
		return files.CheckStored(file) != nil
	}
	info, err := os.Stat(file)
	return err == nil && !info.Mode().IsRegular()
}

// JobFile returns the first of the JobFiles, or "" if there are none.
func (d Dir) JobFile() string { return cmp.Or(d.JobFiles()...) }

// WorkDirs returns the directories from which the relative paths in the job of the run may start, the most likely first. What is found
// there must be verified, since the run or its project may have been moved. d may be "".
func (d Dir) WorkDirs() []string {
	all := d.lines(workDirName)
	if all != nil && !filepath.IsAbs(all[0]) {
		all[0] = d.path(all[0])
	}
	if all = existing(all); all != nil {
		return all
	}
	if file := d.StartedBy(); file != "" {
		all = append(all, filepath.Dir(file), filepath.Dir(filepath.Dir(file)))
	}
	if d != "" {
		for _, parent := range withParents(d, 4)[1:] { // as far as from runs/SEARCH/trials/NUMBER
			all = append(all, string(parent))
		}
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
