package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train/report"
)

// savedResult returns the result that --events prints. It describes the run's newest checkpoint, which after a stop may
// be that of another node or of an earlier command. fingerprint is nil if no local node has started.
func savedResult(ended runner.Result, fingerprint *[32]byte) (r report.Result, err error) {
	r = ended.Result
	r.Reason = cmp.Or(r.Reason, "left")
	if (r.Checkpoint == "" || !r.Finished) && fingerprint != nil && ended.Checkpoints != "" {
		var newest string
		newest, err = newestCheckpoint(ended.Checkpoints, *fingerprint)
		r.Checkpoint = cmp.Or(newest, r.Checkpoint)
	}
	if err == nil && r.Checkpoint != "" {
		err = describeCheckpoint(&r)
	}
	if err != nil {
		return r, exit(codeData, fmt.Errorf("the newest checkpoint: %w", err))
	}
	r.Scalars = append([]string{}, r.Scalars...) // a reader gets a list, and never null
	r.History = append([]report.Epoch{}, r.History...)
	return r, nil
}

// newestCheckpoint returns the path of a run's newest intact checkpoint, or "" if it has none after its initial state.
func newestCheckpoint(dir string, run [32]byte) (string, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return "", err
	}
	versions, err := store.Versions(run)
	for _, version := range slices.Backward(versions) {
		if path := store.Path(run, version); version > 0 && store.Verify(path) == nil { // a node has reported damage
			return path, nil
		}
	}
	return "", err
}

// describeCheckpoint makes a result agree with its checkpoint, and the path of that absolute.
func describeCheckpoint(r *report.Result) error {
	meta, err := files.ReadJSON[step.Meta](filepath.Join(r.Checkpoint, "meta.json"))
	if err != nil {
		return err
	}
	if meta.Transition != r.Transition {
		r.ModelSHA256, r.StateSHA256 = "", ""
	}
	r.Transition, r.Step, r.History = meta.Transition, meta.Step, meta.History
	r.Checkpoint, err = filepath.Abs(r.Checkpoint)
	return err
}
