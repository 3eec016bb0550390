package main

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/node/bridge"
	"github.com/dlnode/dlnode/internal/node/rundir"
	"github.com/dlnode/dlnode/internal/node/startup"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// ownConfig is runConfig for a node that may have neither name nor directory of its own. If another
// node of this machine has the default ones, this one gets the next number: host, host-2, ... Its
// directory is locked then, and release unlocks it.
func (m *Main) ownConfig(j *job.Job, f runFlags, log *slog.Logger) (cfg train.Config, release func() error, err error) {
	if f.named || f.dir != "" {
		cfg, err = m.runConfig(j, f, log)
		return cfg, func() error { return nil }, err // train locks the directory
	}
	first := f.name
	for i := 2; ; i++ {
		if cfg, err = m.runConfig(j, f, log); err != nil {
			return cfg, nil, err
		}
		lock, err := rundir.Acquire(cfg.Dir, "node "+f.name)
		if err == nil {
			bridge.Of(&cfg).Add(func(c *startup.Config) error { c.Locked = true; return nil })
			return cfg, lock.Release, nil
		}
		used := (*rundir.InUseError)(nil)
		if !errors.As(err, &used) {
			return cfg, nil, err
		}
		f.name = startup.Numbered(first, i)
		log.Warn("the default run directory is in use by another node; using a different node name and run directory", // it may be meant to resume that run
			"dir", used.Dir, "used_by", used.Holder, "name", f.name)
	}
}

// lockLaunch locks the run directory of a launch. The nodes lock their own.
func lockLaunch(dir string) (*rundir.Lock, error) {
	lock, err := rundir.Acquire(dir, "launch")
	if errors.As(err, new(*rundir.InUseError)) {
		return nil, exit(codeUsage, err)
	}
	return lock, err
}

func rememberJobFile(dir, path string) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, locate.JobPointerName), []byte(path+"\n"), 0o644)
}

// suggestRun adds the newest run to the error that there is none at a path.
func suggestRun(err error) error {
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	checkpoints, none := newestRun(runsDir)
	if none != nil {
		return err
	}
	return fmt.Errorf("%w (the newest run is %s)", err, filepath.Dir(filepath.Dir(checkpoints)))
}
