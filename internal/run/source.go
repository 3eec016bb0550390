package run

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/interop/weights"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// source describes the trained model whose weights a run starts from.
type source struct {
	name string // for messages
	file string // the weights file; "" if the run starts from all weights of a checkpoint
	job  []byte // canonical JSON of the job that trained it
	pre  *dataset.Preprocessing
}

// sourceOf describes the checkpoint from or, if that is nil, the weights file of a job. It returns nil if there is no preprocessing
// to keep, as in the files of other frameworks.
func sourceOf(j *job.Job, from *checkpoint.Snapshot) (_ *source, err error) {
	s, data := &source{name: "the checkpoint"}, []byte(nil)
	switch {
	case numerics.RefitPreprocessing.In(j.Numerics):
	case from != nil:
		s.job, data = from.Job, from.Data
	case j.Weights != nil:
		s.name = j.Weights.From
		if s.file, err = WeightsFile(s.name); err != nil {
			return nil, nil // LoadWeights reports it, if the weights are needed
		}
		s.job, data, err = describeFile(s.file)
	}
	if err == nil {
		s.pre, err = dataset.DecodePreprocessing(data)
	}
	if err != nil {
		return nil, StateError{fmt.Errorf("the preprocessing of %s: %w", s.name, err)}
	}
	if s.pre == nil {
		return nil, nil
	}
	s.pre = withDataLabels(s.pre)
	s.keepValueNumerics(j.Numerics)
	return s, nil
}

// keepValueNumerics makes a job of a later version convert the values of a table as the source did.
func (s *source) keepValueNumerics(version int) {
	steps := s.pre.Preprocess
	if steps == nil || steps.Table == nil || len(s.job) == 0 || numerics.ValuesOfJob.In(version) {
		return
	}
	if own := job.NumericsOf(s.job); own < numerics.Of(version) {
		steps.Table.ValueNumerics = cmp.Or(steps.Table.ValueNumerics, own)
	}
}

// describeFile returns the job and the preprocessing of a weights file. An exported file has them in its metadata, and the model file
// of a checkpoint has them in the same directory.
func describeFile(path string) (job, preprocessing []byte, err error) {
	dir, name := filepath.Split(path)
	job, err = files.ReadStored(dir+"job.json", files.MaxJSON)
	if err == nil && (name == modelFile || name == trainedFile) {
		if preprocessing, err = files.ReadStored(dir+"data.json", files.MaxJSON); !errors.Is(err, fs.ErrNotExist) {
			return job, preprocessing, err
		}
	}
	f, err := weights.Open(path)
	if err != nil {
		return nil, nil, nil // LoadWeights reports it
	}
	defer f.Close() // read-only
	metadata, err := f.Metadata()
	return []byte(metadata[weights.JobKey]), []byte(metadata[weights.PreprocessingKey]), err
}
