package run

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/data/hub"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// A checkpoint has its weights in one of these files.
const (
	modelFile   = "model.safetensors"
	trainedFile = "trained.safetensors" // without the frozen tensors
)

// LoadWeights returns a task that starts from the pretrained weights that its job names. The error is a StateError.
func LoadWeights(t *step.Task) (*step.Task, error) {
	if w := t.Job.Weights; w.From == "" && w.Refit {
		return nil, StateError{t.Job.Blame("weights.refit", errors.New("there are no weights to start from (set weights.from, or use --fork)"))}
	} else if w.From == "" { // the job was restored from a checkpoint
		return nil, StateError{errors.New("the run directory is missing the initial state: specify the job file with --job, so that the weights are loaded again")}
	}
	path, err := WeightsFile(t.Job.Weights.From)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%v (a node with --join gets the initial state from the others)", err) // not wrapped: no dataset is missing
	}
	if err != nil {
		return nil, StateError{t.Job.Blame("weights.from", err)}
	}
	loaded, err := t.LoadWeights(path)
	if err != nil {
		return nil, StateError{err}
	}
	return loaded, nil
}

// WeightsFile returns the path of a weights file. For a run directory, that is the model in its newest checkpoint.
func WeightsFile(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil && (strings.HasPrefix(path, "https://") || strings.HasPrefix(path, "http://")) {
		return "", fmt.Errorf("expected a file, not a URL: download it first\n  %s", advice.Program("curl", "-LO", path))
	}
	if err != nil || !info.IsDir() {
		return path, err
	}
	found, err := locate.FindRun(path)
	if err != nil {
		return "", err
	}
	for _, e := range slices.Backward(found.Entries) {
		if e.Err != nil {
			continue
		}
		if _, base, err := found.Store.Stored(e); err != nil {
			return "", err
		} else if base.Path != "" {
			return storedFile(e.Path, trainedFile)
		}
		if _, err := os.Stat(filepath.Join(e.Path, trainedFile)); err == nil {
			return "", fmt.Errorf("the checkpoint %s shares its frozen tensors with the start of its run; use a complete copy, "+
				"which this command makes in the current directory:\n  %s",
				e.Path, advice.Dlnode("checkpoint tar", e.Path).PipedTo(advice.Program("tar", "xf", "-")))
		}
		return storedFile(e.Path, modelFile)
	}
	return "", fmt.Errorf("no intact checkpoint in %s", path)
}

// storedFile returns the path of a file in a checkpoint, for code that opens it as if the user had named it.
func storedFile(dir, name string) (string, error) {
	if err := files.Root(dir).CheckFile(name); err != nil {
		return "", err
	}
	return filepath.Join(dir, name), nil
}

// LacksWeightsFile reports whether a job starts from weights that are not on this machine, and that it can't download.
func LacksWeightsFile(j *job.Job) bool {
	switch {
	case j.NeedsExpansion() && hub.IsOllama(j.Pretrained.From):
		_, _, err := hub.FindOllama(j.Pretrained.From)
		return errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission)
	case j.NeedsExpansion(): // each node downloads a model of the hub itself
		_, err := os.Stat(j.Pretrained.From)
		return errors.Is(err, fs.ErrNotExist) && !hub.IsName(j.Pretrained.From, "")
	case j.Weights == nil:
		return false
	}
	_, err := WeightsFile(j.Weights.From)
	return errors.Is(err, fs.ErrNotExist)
}
