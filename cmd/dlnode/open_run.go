package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/net/bucketurl"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/internal/predict"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/job"
)

// Help on the argument of the commands that open a run.
const (
	runHelp           = "RUN is the run directory of a launch or of a node."
	checkpointDirHelp = "DIR is a checkpoint, a directory of checkpoints, a run directory, or a bucket URL,\n" +
		"s3://BUCKET/PREFIX."
	checkpointHelp = "CHECKPOINT is a checkpoint, a run directory (its newest intact checkpoint is used), the directory\n" +
		"of a search (its best trial is used), or a bucket URL, s3://BUCKET/PREFIX."
	modelHelp = checkpointHelp + "\nIt can also be a published model or a PEFT adapter, as a directory or as OWNER/NAME on the Hugging Face Hub."
)

// jobUsage describes the flag --job of commands that read a checkpoint.
const jobUsage = "job `file` with the paths of local data files (default: the one that started the run)"

// runSuffix matches the end of a bucket URL that names one run or one checkpoint within a store.
var runSuffix = regexp.MustCompile(`/[0-9a-f]{16}(/[0-9]{12})?/?$`)

// findCheckpoints finds the checkpoints at a local path or a bucket URL.
func findCheckpoints(path string) (*locate.Checkpoints, error) {
	if !bucketurl.Is(path) {
		if err := bucket.CheckPath(path); err != nil {
			return nil, exit(codeUsage, err)
		}
		found, err := locate.Find(path)
		if is[locate.SearchError](err) {
			return nil, exit(codeFailed, err)
		}
		return found, exit(codeData, suggestRun(err))
	}
	path = bucketurl.Scheme + strings.TrimRight(path[len(bucketurl.Scheme):], "/")
	objects, err := bucket.Open(runSuffix.ReplaceAllString(path, ""))
	if err != nil {
		return nil, exit(codeUsage, err)
	}
	store, failed, err := bucketStore(context.Background(), objects)
	if err != nil {
		return nil, bucketError(err)
	}
	entries, err := store.List()
	if err = errors.Join(failed(), err); err != nil {
		return nil, bucketError(err)
	}
	found := locate.Within(store, entries, path)
	found.Failed = failed
	if len(found.Entries) == 0 {
		return nil, exit(codeData, fmt.Errorf("no checkpoints in %s", path))
	}
	return found, nil
}

// findRun is like findCheckpoints for a path that must refer to a single run.
func findRun(path string) (*locate.Checkpoints, error) {
	found, err := findCheckpoints(path)
	if err != nil {
		return nil, err
	}
	return found, exit(codeData, found.SelectRun())
}

// suggestRun adds the newest run to the error that there is none at a path.
func suggestRun(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		if newest, _ := rundir.NewestCheckpoints(); newest != "" {
			return fmt.Errorf("%w (the newest run is %s)", err, newest)
		}
	}
	return err
}

// opener returns an opener that also finds checkpoints in buckets, and prints its remarks.
func (m *Main) opener() predict.Opener {
	return predict.Opener{Env: m.dataEnv(), Find: findRun, Notify: func(n dataset.Note, _ error) { m.notef("%s", noteLine(n)) }}
}

// openRun opens the checkpoint at a path, or the newest intact one below it.
func (m *Main) openRun(path string) (*predict.Run, error) {
	run, err := m.opener().Run(path)
	return run, exit(codeData, err)
}

// noteUnfinished warns, for the commands that use a model, if it is not the final one of its run.
func (m *Main) noteUnfinished(run *predict.Run) {
	var state step.Meta
	if run.Checkpoints == nil || json.Unmarshal(run.Snapshot.Meta, &state) != nil || state.Next == step.Finish || state.Next == step.Done {
		return
	}
	if maths, err := run.Maths(); err == nil {
		m.notef("warning: this model is from an unfinished run: step %d, with %d of %d epochs completed", state.Step, len(state.History), maths.Epochs)
	}
}

// openModel is like infer.LoadContext, with the opener of m.
func (m *Main) openModel(ctx context.Context, path string) (*infer.Model, error) {
	run, err := m.opener().Model(ctx, path)
	if err != nil {
		return nil, dataError(ctx, err)
	}
	m.noteUnfinished(run)
	model, err := infer.FromSnapshot(run.Snapshot, run.Path)
	return model, exit(codeData, err)
}

// withDataOf calls open with the places where the data of a run may be, and gives its error an exit code. jobFile is the flag --job.
func (m *Main) withDataOf(ctx context.Context, run *predict.Run, jobFile string, env dataset.Env, open func(startup.Loader, []predict.Place) error) error {
	places, err := run.Places(jobFile, loadJob)
	if err != nil {
		return exit(codeData, err)
	}
	j := places[0].Job
	env.Offline = mayHaveLostPath(j) && env.Packed == ""
	err = open(m.loader(env, uploads{}), places)
	if env.Offline && errors.Is(err, dataset.ErrOffline) {
		return usage("%s does not store whether it was trained on the published %s or on local files: "+
			"specify the job file with --job, or download the dataset with: dlnode data get %[2]s", run.Path, j.Data.Kind())
	}
	return loadError(ctx, err)
}

// mayHaveLostPath reports whether j was restored without its file, and names a published dataset that a local path can replace.
// That dataset is then not downloaded, since the run may have been trained on other files.
func mayHaveLostPath(j *job.Job) bool {
	switch j.Data.(type) {
	case *dataset.IMDb, *dataset.CatsVsDogs, *dataset.TinyShakespeare:
		return j.Given() == nil
	}
	return false
}
