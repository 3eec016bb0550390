// Package locate resolves a path that a user gives, such as a run directory, to checkpoints, and picks the one to load.
package locate

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/nights"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
)

// Checkpoints are the checkpoints that a path refers to.
type Checkpoints struct {
	Path    string // as the user gave it
	Store   *checkpoint.Store
	Entries []checkpoint.Entry // sorted by run and state version
	Single  bool               // Path names exactly one checkpoint

	// Failed returns the transport error of a remote store, which the store itself reports as corruption. For a local
	// directory it always returns nil.
	Failed func() error

	// UnfinishedSearch is the result of [UnfinishedSearch] if Path is a search, and otherwise "".
	UnfinishedSearch string
}

// IsRun reports whether c holds checkpoints. It is false for a directory whose manifest.json is not a checkpoint's, as
// in some published models.
func (c *Checkpoints) IsRun() bool { return !c.Single || c.Entries[0].Err == nil }

// Within returns those entries of a store that are at path or below it. From then on, the store reads tensors in 16 bits where it can.
func Within(store *checkpoint.Store, entries []checkpoint.Entry, path string) *Checkpoints {
	store.Decoder.Narrow = true
	below := strings.TrimSuffix(filepath.ToSlash(path), "/") + "/" // the address of a bucket has slashes on every system
	entries = slices.DeleteFunc(entries, func(e checkpoint.Entry) bool {
		return e.Path != path && !strings.HasPrefix(filepath.ToSlash(e.Path), below)
	})
	return &Checkpoints{Path: path, Store: store, Entries: entries, Single: len(entries) == 1 && entries[0].Path == path, Failed: func() error { return nil }}
}

// Find returns the checkpoints at a local path, at least one. The path is a run directory, its checkpoints directory, the
// directory of one run within that, a single checkpoint, or the directory of a search, which resolves to its best trial.
func Find(path string) (*Checkpoints, error) {
	found, err := find(path)
	if err != nil {
		return nil, err
	}
	found.Path = path
	return found, nil
}

func find(path string) (*Checkpoints, error) {
	if info, err := os.Stat(path); err != nil {
		return nil, err
	} else if !info.IsDir() {
		return nil, fmt.Errorf("%s is a file; expected a run directory or a checkpoint directory", path)
	}
	if base := filepath.Base(path); base == "." || base == ".." {
		abs, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		path = abs
	}
	path = filepath.Clean(path)
	if err := rundir.Dir(path).CheckCheckpoints(); err != nil {
		return nil, err
	}
	for _, dir := range []string{path, rundir.Dir(path).Checkpoints(), filepath.Dir(path), filepath.Dir(filepath.Dir(path))} {
		if found, err := listWithin(dir, path); err != nil || len(found.Entries) > 0 {
			return found, err
		}
	}
	switch {
	case files.Exists(filepath.Join(path, "manifest.json")):
		return standalone(path)
	case files.Exists(rundir.Search(path).File()):
		return bestTrial(path)
	case isDangling(rundir.Dir(path).Checkpoints()):
		const text = "no checkpoints in %s: the target of the link %s is missing (is its disk mounted?)"
		return nil, fmt.Errorf(text, path, rundir.Dir(path).Checkpoints())
	case rundir.Dir(path).IsTrial():
		return nil, fmt.Errorf("no checkpoints in %s: only those of the first and the best trials are kept (tune.keep in the search file sets how many)", path)
	}
	if below := runsBelow(rundir.Dir(path)); below != nil {
		return nil, fmt.Errorf("no checkpoints in %s; did you mean its subdirectory %s?", path, below[0].dir)
	}
	return nil, fmt.Errorf("no checkpoints in %s; expected a run directory or a checkpoint", path)
}

// isDangling reports whether a path is a link to nothing.
func isDangling(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist) && files.IsLink(path)
}

// listWithin lists the checkpoints of the store in dir that are at path or below it.
func listWithin(dir, path string) (*Checkpoints, error) {
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		return nil, err
	}
	entries, err := store.List()
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) && dir != path {
		return &Checkpoints{}, nil
	}
	return Within(store, entries, path), err
}

// standalone returns a checkpoint that was moved or copied out of its store, or that a symbolic link points to.
func standalone(path string) (*Checkpoints, error) {
	if target, err := filepath.EvalSymlinks(path); err == nil { // shared tensors are found relative to it
		path = target
	}
	store, err := checkpoint.Open(checkpoint.OS(), filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	store.Decoder.Narrow = true
	snap, err := store.Load(path)
	e := checkpoint.Entry{Path: path, Err: err}
	if err == nil {
		e.Manifest, e.Transition = checkpoint.Describe(snap), snap.Transition
	}
	return Within(store, []checkpoint.Entry{e}, path), nil
}

// AmbiguousError reports a path that holds checkpoints of unrelated runs.
type AmbiguousError struct{ error }

// SelectRun reduces c to the checkpoints of a single run. Of runs that differ only in when they end, it keeps the one that got
// furthest, and of the nights of a job with periods, the last that has finished. Any other mix of runs is an
// AmbiguousError.
func (c *Checkpoints) SelectRun() error {
	var dirs []string // one per run
	for _, e := range c.Entries {
		dirs = append(dirs, parent(e.Path))
	}
	if dirs = slices.Compact(dirs); len(dirs) == 1 {
		return nil
	}
	runs, err := c.Store.Trajectories()
	if err != nil {
		return err
	}
	if current := nights.Current(c.Store, runs); current != nil {
		c.keepRun(*current)
		return nil
	}
	if len(runs) == 0 || slices.ContainsFunc(runs[1:], func(r checkpoint.Run) bool { return !job.DiffersInEnd(runs[0].Job, r.Job) }) {
		return AmbiguousError{fmt.Errorf("%s has checkpoints of %d runs: specify one of %s", c.Path, len(dirs), strings.Join(dirs, ", "))}
	}
	furthest := slices.MaxFunc(runs, func(a, b checkpoint.Run) int { return cmp.Compare(a.Newest.Transition, b.Newest.Transition) })
	c.keepRun(furthest)
	return nil
}

func (c *Checkpoints) keepRun(r checkpoint.Run) {
	isOfOtherRun := func(e checkpoint.Entry) bool { return parent(e.Path) != parent(r.Newest.Path) }
	c.Entries = slices.DeleteFunc(c.Entries, isOfOtherRun)
}

// parent is filepath.Dir without cleaning, which would alter a URL.
func parent(path string) string {
	dir, name := filepath.Split(path)
	if name == path {
		return "."
	}
	return dir[:len(dir)-1]
}

// LoadNewest loads the newest intact checkpoint and returns it with its path. It calls skipped for each newer one that is corrupt.
func (c *Checkpoints) LoadNewest(skipped func(path string, err error)) (*checkpoint.Snapshot, string, error) {
	for _, e := range slices.Backward(c.Entries) {
		snap, err := c.Store.Load(e.Path)
		if err == nil {
			return snap, e.Path, nil
		}
		if failed := c.Failed(); failed != nil || c.Single || files.MayBeIntact(err) {
			return nil, "", cmp.Or(failed, err)
		}
		skipped(e.Path, err)
	}
	return nil, "", fmt.Errorf("no intact checkpoint in %s", c.Path)
}

// LoadModel is like LoadNewest, but fails if the newest checkpoint is corrupt: an older one has another model than the
// run. The error then names the newest intact one.
func (c *Checkpoints) LoadModel(skipped func(path string, err error)) (*checkpoint.Snapshot, string, error) {
	snap, path, err := c.LoadNewest(skipped)
	if err == nil && path != c.Entries[len(c.Entries)-1].Path {
		const text = "the newest checkpoint in %s is corrupt (repeat the training command, which computes it again; " +
			"to use the older model of step %d, name %s)"
		return nil, "", fmt.Errorf(text, c.Path, snap.Step, path)
	}
	return snap, path, err
}

// Corruption describes the error of a corrupt checkpoint: the path of the affected file, and the reason.
func Corruption(path string, err error) string {
	if d := (*checkpoint.Damage)(nil); errors.As(err, &d) {
		return d.Error()
	}
	return path + ": " + err.Error()
}

// FindRun is like [Find] for a path that must refer to a single run.
func FindRun(path string) (*Checkpoints, error) {
	found, err := Find(path)
	if err != nil {
		return nil, err
	}
	return found, found.SelectRun()
}
