package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/observe/web"
	"github.com/dlnode/dlnode/train"
)

// aboutName is the file in the directory of a node that has what a page shows of the job: its settings, and the layers of the model.
const aboutName = "about.json"

// describeRun passes on what a page shows of the job, as soon as the node has its data. save writes it to about.json: the node calls it when
// it is ready, and no other process uses its directory.
func describeRun(j *job.Job, cfg *train.Config, show func(observe.Run)) (save func()) {
	var about observe.Run
	describe := func(t *train.Task) {
		var err error
		if about, err = aboutOf(j, t); err != nil {
			cfg.Log.Warn("a page of this run will lack the settings", "error", err)
		}
		show(about)
	}
	if cfg.Task != nil {
		describe(cfg.Task)
	} else {
		open := cfg.FromPeers.Open
		cfg.FromPeers.Open = func(ctx context.Context, others dataset.Source) (*train.Task, error) {
			t, err := open(ctx, others)
			if err == nil {
				describe(t)
			}
			return t, err
		}
	}
	return func() {
		if err := saveAbout(cfg.Dir, about); err != nil {
			cfg.Log.Warn("'dlnode view' will lack settings and layers of this run", "error", err)
		}
	}
}

func aboutOf(j *job.Job, t *train.Task) (about observe.Run, err error) {
	about = observe.Run{Job: j.Name, Layers: web.Layers(t.Model)}
	about.Settings, err = web.Settings(j.Canonical())
	return about, err
}

func saveAbout(dir string, about observe.Run) error {
	b, err := json.Marshal(about)
	if err != nil {
		return err
	}
	return files.Replace(filepath.Join(dir, aboutName), append(b, '\n'))
}

// readAbout reads what a node of a run has written. The directory is that of a launch or of a node. Runs of earlier releases have nothing.
func readAbout(dir string) (about observe.Run, err error) {
	run := os.DirFS(dir)
	paths, err := fs.Glob(run, "*/"+aboutName)
	for _, path := range append(paths, aboutName) {
		b, wrong := fs.ReadFile(run, path)
		if errors.Is(wrong, fs.ErrNotExist) {
			continue
		}
		if wrong == nil {
			wrong = json.Unmarshal(b, &about)
		}
		if wrong == nil {
			return about, nil
		}
		err = errors.Join(err, fmt.Errorf("%s: %w", filepath.Join(dir, path), wrong))
	}
	return observe.Run{}, err
}
