package cluster

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/bench/internal/harness"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

//go:embed launch.py
var launchScript string

// A kerasProgram is a Python program that calls dlnode.keras.fit, or uses dlnode.torch.Cluster.
type kerasProgram struct {
	python  string
	argv    []string
	sources string // of dlnode, with its Python package
	dlnode  harness.Program
}

// fitOptions are keyword arguments of fit or Cluster, which are added to those of the program.
type fitOptions map[string]any

// firstRun returns the directory of the first run of a program whose files are in dir.
func firstRun(dir string) string { return filepath.Join(dir, "runs", "fit-1") }

// command returns the command that runs the program, with its files in dir. When fit starts `dlnode train`, the shell
// commands in train run instead, with that command line as their arguments.
func (p kerasProgram) command(dir string, options fitOptions, train string) (rig.Command, error) {
	wrapper := filepath.Join(dir, "dlnode")
	const script = "#!/bin/sh\nset -- %s \"$@\"\n[ \"$2\" = train ] || exec \"$@\"\n%s\n"
	if err := os.WriteFile(wrapper, fmt.Appendf(nil, script, quoted(string(p.dlnode)), train), 0o755); err != nil {
		return rig.Command{}, err
	}
	all := fitOptions{"dir": filepath.Dir(firstRun(dir))}
	maps.Copy(all, options)
	text, err := json.Marshal(all)
	if err != nil {
		return rig.Command{}, err
	}
	arguments := slices.Concat([]string{filepath.Join(p.sources, "python"), wrapper, string(text)}, p.argv)
	c := harness.Python(p.python, "the program", launchScript, arguments...)
	c.Log, c.Stdout = filepath.Join(dir, "python.log"), io.Discard
	return c, nil
}

// quoted returns some words as a shell reads them.
func quoted(words ...string) string {
	var all []string
	for _, word := range words {
		all = append(all, "'"+strings.ReplaceAll(word, "'", `'\''`)+"'")
	}
	return strings.Join(all, " ")
}

// capture runs the program until it has written its job and, if that has a feed, the first batches. Nothing trains.
func (p kerasProgram) capture(ctx context.Context, parent string, options fitOptions) (s side, err error) {
	dir, err := os.MkdirTemp(parent, "keras-")
	if err != nil {
		return s, err
	}
	mark := filepath.Join(dir, "written")
	c, err := p.command(dir, options, "touch "+quoted(mark)+"; read -r stop")
	if err != nil {
		return s, err
	}
	python, err := c.Start()
	if err != nil {
		return s, err
	}
	open := harness.Closers{python}
	defer open.Close(&err)
	if err := awaitProgram(ctx, python, func() (bool, error) { return files.Exists(mark), nil }); err != nil {
		return s, err
	}
	if s.job, err = readFitJob(firstRun(dir)); err != nil {
		return s, err
	}
	harness.Progress("the job is %s", filepath.Join(dir, "job.yaml"))
	if err := s.job.write(filepath.Join(dir, "job.yaml")); err != nil {
		return s, err
	}
	if _, isFed := s.job["feed"]; !isFed {
		return s, nil
	}
	s.checkpoints = filepath.Join(firstRun(dir), "checkpoints")
	const needed = 2 * shortRound // by the first update of a machine
	return s, awaitProgram(ctx, python, func() (bool, error) { return hasBatches(s.checkpoints, needed) })
}

// hasBatches reports whether a feed has at least some batches. A block is named by the number of its first.
func hasBatches(checkpoints string, batches int) (bool, error) {
	blocks, err := filepath.Glob(filepath.Join(checkpoints, "feed", "*.block"))
	return len(blocks) > 0 && filepath.Base(slices.Max(blocks)) >= fmt.Sprintf("%012d", batches), err
}

// awaitProgram polls until done returns true or an error, or the program ends.
func awaitProgram(ctx context.Context, python *rig.Process, done func() (bool, error)) error {
	for tick := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-tick {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if !python.Running() {
			if err := python.Wait(ctx); err != nil {
				return err
			}
			return fmt.Errorf("%s has ended before it was measured; give it more steps", python.ID)
		}
	}
	return context.Cause(ctx)
}

// readFitJob returns the job of a run of fit, with absolute paths.
func readFitJob(run string) (jobFile, error) {
	text, err := os.ReadFile(filepath.Join(run, "job.yaml"))
	if err != nil {
		return nil, err
	}
	var pairs []string
	for _, field := range []string{`"path": "`, `"validation": "`, `"from": "`} {
		pairs = append(pairs, field, field+run+"/")
	}
	f := jobFile{}
	return f, f.Set(strings.NewReplacer(pairs...).Replace(string(text)))
}
