package cluster

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/dlnode/dlnode/bench/internal/harness"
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
	if root, err = harness.Sources(ctx); err != nil {
		return "", nil, err
	}
	files = map[string][]byte{}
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

// build builds the nodes' program.
func (b *bench) build(ctx context.Context) error {
	root, files, err := overlay(ctx)
	if err != nil {
		return err
	}
	replace := map[string]string{}
	for path, text := range files {
		changed := filepath.Join(b.dir, strings.ReplaceAll(path, "/", "-"))
		if err := os.WriteFile(changed, text, 0o644); err != nil {
			return err
		}
		replace[filepath.Join(root, path)] = changed
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return err
	}
	list := filepath.Join(b.dir, "overlay.json")
	if err := os.WriteFile(list, text, 0o644); err != nil {
		return err
	}
	return b.program.Build(ctx, "dlnode-scaled", "-overlay", list, "-ldflags=-checklinkname=0")
}
