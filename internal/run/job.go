package run

import (
	"bytes"
	"cmp"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// A place is a candidate location of a run's data.
type place struct {
	Job *job.Job // that of the run, with the paths of local files
	Dir string   // from which relative paths start
}

// places returns where to look for the data of the run, the most likely place first. The paths come from file, or by default from the job
// file that started the run. load reads a job file.
func (r *Run) places(file string, load func(path string) (*job.Job, error)) (all []place, err error) {
	jobs, err := r.jobs(file, load)
	dirs := rundir.Of(r.Path).WorkDirs()
	if file != "" {
		dirs = slices.Compact(slices.Concat([]string{"."}, dirs, []string{filepath.Dir(file)}))
	}
	for _, j := range jobs {
		for _, dir := range dirs {
			all = append(all, place{j, dir})
		}
	}
	return all, err
}

// jobs returns the job of the run, once for each set of paths that is known for it.
func (r *Run) jobs(file string, load func(path string) (*job.Job, error)) (all []*job.Job, err error) {
	if file != "" {
		j, err := r.jobFrom(file, load, nil)
		if err != nil {
			return nil, err
		}
		return []*job.Job{j}, nil
	}
	maths, err := r.Maths()
	if err != nil {
		return nil, err
	}
	if maths.Data == nil {
		return nil, Invalid("%s was trained by a Go program on in-memory data, which it does not store: specify other data with --on, or call Task.Evaluate in Go", r.Path)
	}
	var unusable error
	for _, file := range rundir.Of(r.Path).JobFiles() {
		j, err := r.jobFrom(file, load, maths)
		unusable = cmp.Or(unusable, err)
		if err == nil && !slices.ContainsFunc(all, func(other *job.Job) bool { return reflect.DeepEqual(j.Data, other.Data) }) {
			all = append(all, j)
		}
	}
	switch {
	case all != nil:
		return all, nil
	case maths.Data.Validate() == nil: // a built-in dataset, which is downloaded unless it is cached
		j := job.Default()
		j.Maths = *maths
		return []*job.Job{j}, nil
	case unusable != nil:
		return nil, fmt.Errorf("the job file that started the run can't be used; specify another one with --job: %w", unusable)
	}
	if err := rundir.Of(r.Path).CheckFetched(); err != nil {
		return nil, Invalid("%s %w, or a file with them is missing: %v", r.Path, ErrNoPaths, err)
	}
	return nil, Invalid("%s %w: specify the job file with --job", r.Path, ErrNoPaths)
}

// jobFrom loads a job file. It must match the job of the checkpoint in all fields that affect the result, except for when the
// run ends. If own, that job, is given, only the data must match, since the file may have been edited for another run.
func (r *Run) jobFrom(file string, load func(path string) (*job.Job, error), own *job.Maths) (*job.Job, error) {
	j, err := load(file)
	if err != nil {
		return nil, err
	}
	stored := r.Snapshot.Job
	j.Resume(job.NumericsOf(stored))
	j.Maths = j.ExpandedAs(stored).EndingAs(stored)
	if own != nil && !bytes.Equal(j.Canonical(), stored) {
		data := j.Data
		j.Maths = *own
		j.Data = data
	}
	if diff := job.Diff(j.Canonical(), stored); len(diff) > 0 {
		return nil, inference.Incompatible(fmt.Errorf("%s (here) does not match the job of %s (there):\n  %s", file, r.Path, strings.Join(diff, "\n  ")))
	}
	return j, nil
}

// CheckPreprocessing checks that the data of a task are preprocessed as in training. With a different vocabulary, for example,
// the token ids would refer to different words.
func (r *Run) CheckPreprocessing(t *step.Task) error {
	there, err := r.Preprocessing()
	if there == nil {
		return err
	}
	if diff := t.Preprocessing().Differences("here", "there", there); len(diff) > 0 {
		return inference.Incompatible(fmt.Errorf("the preprocessing of the data (here) does not match %s (there):\n  %s\n"+
			"If the files have changed since training, use --on DATA to evaluate on their current contents", r.Path, strings.Join(diff, "\n  ")))
	}
	return nil
}
