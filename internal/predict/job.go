package predict

import (
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/job"
)

// UnknownDataError reports that a run does not store where its data is. Its text names the flag that specifies it.
type UnknownDataError struct{ error }

// Job returns the job of the run. The paths of local data files come from file, or by default from the job file that started the run.
// load reads a job file.
func (r *Run) Job(file string, load func(path string) (*job.Job, error)) (*job.Job, error) {
	if file != "" {
		return r.jobFrom(file, load)
	}
	maths, err := r.Maths()
	if err != nil {
		return nil, err
	}
	if maths.Data == nil {
		return nil, UnknownDataError{fmt.Errorf("%s was trained by a Go program on in-memory data, which it does not store: specify other data with --on, or call Task.Evaluate in Go", r.Path)}
	}
	file, downloadable := locate.JobFile(r.Path), maths.Data.Validate() == nil
	if file == "" && !downloadable {
		return nil, UnknownDataError{fmt.Errorf("%s does not store the paths of its data files: specify the job file with --job", r.Path)}
	}
	if file != "" {
		j, err := r.jobFrom(file, load)
		if err == nil {
			return j, nil
		}
		if !downloadable {
			return nil, fmt.Errorf("the job file that started the run can't be used; specify another one with --job: %w", err)
		}
	}
	j := job.Default() // a built-in dataset, which is downloaded unless it is cached
	j.Maths = *maths
	return j, nil
}

// jobFrom loads a job file. It must match the job of the checkpoint in all fields that affect the result, except for when the
// run ends: the file may already have been edited to extend the run.
func (r *Run) jobFrom(file string, load func(path string) (*job.Job, error)) (*job.Job, error) {
	j, err := load(file)
	if err != nil {
		return nil, err
	}
	stored := r.Snapshot.Job
	j.Resume(job.NumericsOf(stored))
	j.Maths = j.ExpandedAs(stored).EndingAs(stored)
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
	if diff := dataset.PreprocessingOf(t.Train.Info()).Differences("here", "there", there); len(diff) > 0 {
		return inference.Incompatible(fmt.Errorf("the preprocessing of the data (here) does not match %s (there):\n  %s\n"+
			"If the files have changed since training, use --on DATA to evaluate on their current contents", r.Path, strings.Join(diff, "\n  ")))
	}
	return nil
}
