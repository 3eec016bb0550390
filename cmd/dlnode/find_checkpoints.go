package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/infer"
	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/net/bucket"
	"github.com/dlnode/dlnode/internal/net/bucketurl"
)

// located adds the exit code to an error of package locate.
func located(c *locate.Checkpoints, err error) (*locate.Checkpoints, error) {
	switch {
	case err == nil:
		return c, nil
	case errors.As(err, new(locate.AmbiguousError)):
		return nil, exit(codeUsage, err)
	case errors.As(err, new(locate.SearchError)):
		return nil, err
	}
	return nil, exit(codeData, suggestRun(err))
}

// findCheckpoints finds the checkpoints at a local path.
func findCheckpoints(path string) (*locate.Checkpoints, error) { return located(locate.Find(path)) }

// runSuffix matches the end of a bucket URL that names one run or one checkpoint within a store.
var runSuffix = regexp.MustCompile(`/[0-9a-f]{16}(/[0-9]{12})?/?$`)

// find finds the checkpoints at a local path or a bucket URL.
func (m *Main) find(path string) (*locate.Checkpoints, error) {
	if !bucketurl.Is(path) {
		if err := bucket.CheckPath(path); err != nil {
			return nil, exit(codeUsage, err)
		}
		return findCheckpoints(path)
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
	if found.Failed = failed; len(found.Entries) == 0 {
		err = fmt.Errorf("no checkpoints in %s", path)
	}
	return located(found, err)
}

// findRunCheckpoints is like find for a path that must refer to a single run.
func (m *Main) findRunCheckpoints(path string) (*locate.Checkpoints, error) {
	found, err := m.find(path)
	if err != nil {
		return nil, err
	}
	return located(found, found.SelectRun())
}

// verifyCheckpoint returns nil if a checkpoint is intact. With quick, it checks only the manifest.
func verifyCheckpoint(c *locate.Checkpoints, e checkpoint.Entry, quick bool) error {
	if e.Err != nil || quick {
		return e.Err
	}
	err := c.Store.Verify(e.Path)
	return cmp.Or(c.Failed(), err)
}

// loadCheckpoint loads the checkpoint at a path, or the newest intact one below it, and returns it with its path. It prints the
// corrupt checkpoints that it skips.
func (m *Main) loadCheckpoint(path string) (*checkpoint.Snapshot, string, error) {
	found, err := m.findRunCheckpoints(path)
	if err != nil {
		return nil, "", err
	}
	snap, at, err := found.LoadNewest(m.reportSkipped)
	if err != nil && found.Failed() != nil {
		return nil, "", bucketError(err)
	}
	return snap, at, exit(codeData, err)
}

// reportSkipped prints that a corrupt checkpoint is not used.
func (m *Main) reportSkipped(path string, err error) {
	m.notef("skipped a corrupt checkpoint: %s", locate.Corruption(path, err))
}

// loadModel is like infer.Load, but also accepts bucket URLs.
func (m *Main) loadModel(path string) (*infer.Model, error) {
	snap, at, err := m.loadForInference(path)
	if err != nil {
		return nil, err
	}
	model, err := infer.FromSnapshot(snap, at)
	return model, exit(codeData, err)
}
