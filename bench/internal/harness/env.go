package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// Env is the environment of a benchmark.
type Env struct {
	Args []string // after the flags
	Dir  string   // for files; absolute

	started int // number of processes, which makes the names of their logs unique
}

// with creates the directory and calls use. It removes the directory afterwards, unless the user has named it.
func (e *Env) with(use func() error) (err error) {
	if e.Dir == "" {
		if e.Dir, err = os.MkdirTemp("", "dlnode-bench-"); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, os.RemoveAll(e.Dir)) }()
	}
	if e.Dir, err = filepath.Abs(e.Dir); err != nil {
		return err
	}
	if err := os.MkdirAll(e.Dir, 0o755); err != nil {
		return err
	}
	return watchLoad(use)
}

// Path returns the path of a file in the directory.
func (e *Env) Path(name string) string { return filepath.Join(e.Dir, name) }

// Write writes a file in the directory, with a text that is formatted as by fmt.Sprintf.
func (e *Env) Write(name, format string, args ...any) error {
	return os.WriteFile(e.Path(name), fmt.Appendf(nil, format, args...), 0o644)
}

// Start starts a process whose log is a new file in the directory.
func (e *Env) Start(c rig.Command) (*rig.Process, error) {
	e.started++
	c.Log = e.Path(fmt.Sprintf("process-%d.log", e.started))
	return c.Start()
}

// Run runs a process to its end. If result is not nil, the process prints it as JSON.
func (e *Env) Run(ctx context.Context, c rig.Command, result any) (*rig.Process, error) {
	var out bytes.Buffer
	if c.Stdout == nil {
		c.Stdout = &out
	}
	p, err := e.Start(c)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(p.Wait(ctx), p.Close()); err != nil || result == nil {
		return p, err
	}
	if err := json.Unmarshal(out.Bytes(), result); err != nil {
		return p, fmt.Errorf("%s printed %q: %w", c.Name, &out, err)
	}
	return p, nil
}

// Closers holds the processes, networks and cgroups of one measurement.
type Closers []io.Closer

// Close closes them in reverse order, and adds their errors to *err. It is meant for defer.
func (c *Closers) Close(err *error) {
	for _, each := range slices.Backward(*c) {
		*err = errors.Join(*err, each.Close())
	}
}

// Task opens the data of a job, so that nodes find them downloaded and decoded.
func Task(ctx context.Context, j *job.Job) (*step.Task, error) {
	samples, test, err := train.OpenData(ctx, j, dataset.Env{CacheDir: os.Getenv("DLNODE_DATA")})
	if err != nil {
		return nil, err
	}
	return step.NewTask(j, samples, test)
}

// Progress tells the user what a benchmark is doing.
func Progress(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
