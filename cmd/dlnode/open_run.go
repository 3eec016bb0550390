package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"

	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/data/download"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/format/advice"
	"github.com/dlnode/dlnode/internal/format/urls"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/launch/remote"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
)

// Help on the argument of the commands that open a run.
const (
	runHelp           = "RUN is the run directory of train, of launch or of a node."
	checkpointDirHelp = "DIR is a checkpoint, a directory of checkpoints, a run directory, or a bucket URL,\n" +
		"s3://BUCKET/PREFIX."
	checkpointHelp = "CHECKPOINT is a checkpoint, a run directory (its newest checkpoint is used), the directory\n" +
		"of a search (its best trial is used), or a bucket URL, s3://BUCKET/PREFIX."
	modelHelp = checkpointHelp + "\nIt can also be a published model or a PEFT adapter, as a directory, a GGUF file, ollama:NAME[:TAG],\n" +
		"or OWNER/NAME[:TYPE] on the Hugging Face Hub."
)

// jobUsage describes the flag --job of commands that read a checkpoint.
const jobUsage = "job `file` with the paths of local data files (default: the one that started the run)"

// findCheckpoints finds the checkpoints at a local path or a bucket URL.
func (m *Main) findCheckpoints(path string) (*locate.Checkpoints, error) {
	if urls.IsBucket(path) {
		found, err := remote.Find(path, m.remarkLog())
		return found, exit(codeData, err)
	}
	if err := bucket.CheckPath(path); err != nil {
		return nil, exit(codeUsage, err)
	}
	found, err := locate.Find(path)
	if is[locate.SearchError](err) {
		return nil, exit(codeFailed, err)
	}
	m.noteOtherRuns(path)
	return found, exit(codeData, suggestRun(err))
}

// noteOtherRuns says once which run the command takes, if a directory has several.
func (m *Main) noteOtherRuns(dir string) {
	if text := locate.OtherRuns(dir); text != "" && !slices.Contains(m.severalRuns, dir) {
		m.severalRuns = append(m.severalRuns, dir)
		m.notef("%s", text)
	}
}

// remarkLog returns a log whose messages are printed as remarks.
func (m *Main) remarkLog() *slog.Logger {
	return slog.New(ui.Handler{Func: func(r slog.Record) { m.Remark(r.Message) }})
}

// findRun is like findCheckpoints for a path that must refer to a single run.
func (m *Main) findRun(path string) (*locate.Checkpoints, error) {
	found, err := m.findCheckpoints(path)
	if err != nil {
		return nil, err
	}
	return found, exit(codeData, found.SelectRun())
}

// suggestRun adds the newest run to the error that there is none at a path.
func suggestRun(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		if newest, _ := locate.NewestRun(); newest != "" && !dispatch.IsDispatched(string(newest)) {
			return fmt.Errorf("%w (the newest run is %s)", err, newest)
		}
	}
	return err
}

// openRun opens the checkpoint at a path, or the newest one below it.
func (m *Main) openRun(path string) (*run.Run, error) {
	r, err := m.loader().OpenRun(path)
	return r, exit(codeData, err)
}

// noteUnfinished warns, for the commands that use a model, if it is not the final one of its run.
func (m *Main) noteUnfinished(r *run.Run) {
	if text := r.Unfinished(); text != "" {
		m.notef("warning: %s", text)
	}
}

// openModel is like infer.LoadContext, with the loader of m.
func (m *Main) openModel(ctx context.Context, path string) (*infer.Model, error) {
	r, err := m.loader().OpenModel(ctx, path)
	if err != nil {
		return nil, dataError(ctx, err)
	}
	m.noteUnfinished(r)
	model, err := infer.FromSnapshot(r.Snapshot, r.Path)
	return model, exit(codeData, err)
}

// lacksData reports whether an error means that local data files do not exist. The error for a built-in dataset has
// its own advice.
func lacksData(err error) bool {
	return is[run.DataError](err) && errors.Is(err, fs.ErrNotExist) && !is[*download.UnavailableError](err)
}

// adviseOnMovedData adds to an error of opening the data of a run how to name another path, if the files do not exist.
// jobFile is the value of --job.
func adviseOnMovedData(err error, r *run.Run, jobFile string) error {
	const lead = "%w\nThe run does not contain its data. If the data has moved, correct its path in "
	switch stored := rundir.Of(r.Path).JobFile(); {
	case !lacksData(err):
		return err
	case jobFile != "":
		return fmt.Errorf(lead+"%s", err, jobFile)
	case stored != "":
		return fmt.Errorf(lead+"a copy of %s, and add %s", err, stored, advice.Flag("job", "COPY.yaml"))
	}
	return err
}
