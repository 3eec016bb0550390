package main

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// The nodes run dlnode with two additions, which go build -overlay makes and environment variables turn on: a slow clock, and
// rounds that have their full length early.

//go:embed overlay
var overlayFiles embed.FS

// additions maps the files that are added to dlnode's sources to their text in overlayFiles.
var additions = map[string]string{
	"cmd/dlnode/bench_clock_amd64.go":    "overlay/clock.go.txt",
	"cmd/dlnode/bench_clock_amd64.s":     "overlay/clock_amd64.s.txt",
	"internal/engine/step/bench_ramp.go": "overlay/ramp.go.txt",
}

// The one expression of dlnode that is changed.
const (
	roundsFile  = "internal/engine/step/rounds.go"
	usualRamp   = "first/rampSteps"
	changedRamp = "benchRamp(first)/rampSteps"
)

// overlay returns the root of dlnode's sources, and the added and changed files by their paths below it.
func overlay(ctx context.Context) (root string, files map[string][]byte, err error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Dir}}", "github.com/dlnode/dlnode").Output()
	if err != nil {
		return "", nil, fmt.Errorf("finding dlnode's sources (run the command in bench/): %w", err)
	}
	root, files = strings.TrimSpace(string(out)), map[string][]byte{}
	for path, name := range additions {
		if files[path], err = overlayFiles.ReadFile(name); err != nil {
			return "", nil, err
		}
	}
	rounds, err := os.ReadFile(filepath.Join(root, roundsFile))
	if err != nil {
		return "", nil, err
	}
	if bytes.Count(rounds, []byte(usualRamp)) != 1 {
		return "", nil, fmt.Errorf("%s does not contain %q once: update bench/cluster/program.go", roundsFile, usualRamp)
	}
	files[roundsFile] = bytes.Replace(rounds, []byte(usualRamp), []byte(changedRamp), 1)
	return root, files, nil
}

// build builds the nodes' program and returns its path, which is in the user's cache so that it is linked only after a change.
// dir is for temporary files.
func build(ctx context.Context, dir string) (string, error) {
	root, files, err := overlay(ctx)
	if err != nil {
		return "", err
	}
	replace := map[string]string{}
	for path, text := range files {
		changed := filepath.Join(dir, strings.ReplaceAll(path, "/", "-"))
		if err := os.WriteFile(changed, text, 0o644); err != nil {
			return "", err
		}
		replace[filepath.Join(root, path)] = changed
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	list := filepath.Join(dir, "overlay.json")
	if err := os.WriteFile(list, text, 0o644); err != nil {
		return "", err
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	program := filepath.Join(cache, "dlnode-bench", root, "dlnode")
	cmd := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-overlay", list, "-ldflags=-checklinkname=0", "-o", program, "./cmd/dlnode")
	cmd.Dir, cmd.Stdout, cmd.Stderr = root, os.Stderr, os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("building dlnode: %w", err)
	}
	return program, nil
}
