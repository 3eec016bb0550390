package main

import (
	"bytes"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/node/rundir"
	"github.com/dlnode/dlnode/job"
)

// A restart while the process before is still leaving would otherwise silently restart from scratch.
func TestASecondNodeWithTheDefaultNameSaysThatItGetsAnother(t *testing.T) {
	t.Chdir(t.TempDir()) // the default directory is a relative path
	j := job.Default()
	j.Name = "small"
	first := filepath.Join(runsDir, j.Name, "host")
	lock, err := rundir.Acquire(first, "node host")
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	var log bytes.Buffer
	cfg, release, err := (&Main{}).ownConfig(j, runFlags{name: "host"}, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	_, err = rundir.Acquire(cfg.Dir, "test")
	if locked := errors.As(err, new(*rundir.InUseError)); cfg.Gossip.Name != "host-2" || cfg.Dir != first+"-2" || !locked {
		t.Errorf("the second node is %s in %s, locked: %v", cfg.Gossip.Name, cfg.Dir, locked)
	}
	for _, part := range []string{"level=WARN", "dir=" + first, "(node host, since", "name=host-2"} {
		if !strings.Contains(log.String(), part) {
			t.Errorf("the log lacks %s:\n%s", part, log.String())
		}
	}
}
