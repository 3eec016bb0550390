package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/shell"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// trainFlag runs the test binary as a program that calls train.Run for job.yaml, with the flag --dir.
const trainFlag = "--train-in-go"

func trainInGo(args []string) error {
	j, err := job.Load("job.yaml")
	if err != nil {
		return err
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	_, err = train.Run(context.Background(), train.Config{Job: j, Dir: args[len(args)-1], Threads: 1, Log: log})
	return err
}

// A starter is one way to train job.yaml.
type starter struct {
	name string
	args []string
}

var starters = []starter{
	{"train", strings.Fields("train job.yaml --threads 1 --http off")},
	{"run", strings.Fields("run job.yaml --threads 1")},
	{"launch", strings.Fields("launch job.yaml -n 1 --threads 1 --http off")},
	{"hosts", strings.Fields("train job.yaml --threads 1 --http off --hosts a --bind 127.0.0.1:0")},
	{"go", []string{trainFlag, "--dir", filepath.Join(rundir.Parent, "in go")}},
}

// localSSH stands in for ssh. It runs the last argument on this machine, in another home directory.
const localSSH = `#!/bin/sh
for command; do :; done
HOME=$(dirname "$0") exec sh -c "$command"
`

// A workDir is a working directory with job.yaml, whose epochs have stepsPerEpoch steps.
type workDir struct {
	*testing.T
	dir string
}

const stepsPerEpoch = 4

func newWorkDir(t *testing.T) workDir {
	p := workDir{t, t.TempDir()}
	check(t, os.Chmod(writeFile(t, p.dir, "host/ssh", localSSH), 0o755))
	return p
}

// setEpochs writes the job.
func (p workDir) setEpochs(epochs int) {
	writeFile(p.T, p.dir, "job.yaml", fmt.Sprintf("name: points\nepochs: %d\nbatch: 8\n"+
		"loss: sparse_categorical_crossentropy\n"+
		"data: {synthetic: {samples: 32, test_samples: 8, features: 2, classes: 2}}\n"+
		"model: [dense: {units: 2, activation: softmax}]\n", epochs))
}

// do runs a command that must succeed, and returns its output.
func (p workDir) do(args ...string) string {
	p.Helper()
	c := exec.CommandContext(p.Context(), "dlnode", args...)
	c.Dir = p.dir
	c.Env = append(os.Environ(), "PATH="+filepath.Join(p.dir, "host")+string(filepath.ListSeparator)+os.Getenv("PATH"),
		"GORACE=atexit_sleep_ms=0", "DLNODE_DATA="+filepath.Join(p.dir, "cache"))
	out, err := c.CombinedOutput()
	if err != nil {
		p.Fatalf("dlnode %q: %v\n%s", args, err, out)
	}
	return string(out)
}

// runDirs returns the directories that have checkpoints, relative to p.
func (p workDir) runDirs() (dirs []string) {
	for _, pattern := range []string{"runs/*/checkpoints", "runs/*/*/checkpoints"} {
		found, err := filepath.Glob(filepath.Join(p.dir, pattern))
		check(p.T, err)
		for _, path := range found {
			dir, err := filepath.Rel(p.dir, filepath.Dir(path))
			check(p.T, err)
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// wantEpochs checks how far the model in a directory was trained, and returns the output of dlnode eval.
func (p workDir) wantEpochs(dir string, epochs int) string {
	p.Helper()
	out := p.do("eval", dir, "--threads", "1")
	if want := fmt.Sprintf("%d steps, %d epochs", epochs*stepsPerEpoch, epochs); !strings.Contains(out, want) {
		p.Errorf("%s does not have %s:\n%s", dir, want, out)
	}
	return out
}

// continueAdvice matches the remark that names another directory of the run, also within a line of a log. Its groups
// are the step, the flag for a command, and the directory for a Go program.
var continueAdvice = regexp.MustCompile(`reached step (\d+) in .*; to continue from there instead, ` +
	`(?:use (--dir [^"\n]*)|set Config.Dir to \\"(.*)\\")`)

// warnsOfOtherDir matches that remark if it is a warning.
var warnsOfOtherDir = regexp.MustCompile(`(warning|WARN).*has already reached step`)

// Whichever way has begun a run, the next one continues it, or names it with advice that continues it. A command that
// reads the first directory then names a newer run inside it.
func TestARunIsFoundByItsIdentity(t *testing.T) {
	t.Parallel()
	if shell.Local() != shell.POSIX {
		t.Skip("the stand-in for ssh needs a POSIX shell")
	}
	for _, first := range starters {
		for _, second := range starters {
			pair := first.name + " then " + second.name
			t.Run(pair, func(t *testing.T) {
				longtest.Case(t, pair != "train then run" && pair != "launch then go")
				t.Parallel()
				checkPair(newWorkDir(t), first, second)
			})
		}
	}
}

func checkPair(p workDir, first, second starter) {
	p.setEpochs(1)
	p.do(first.args...)
	begun := p.runDirs()[0]
	p.setEpochs(2)
	out := p.do(second.args...)
	others := slices.DeleteFunc(p.runDirs(), func(dir string) bool { return dir == begun })
	named := continueAdvice.FindStringSubmatch(out)
	if len(others) == 0 {
		if named != nil {
			p.Errorf("the run names its own directory:\n%s", out)
		}
		p.wantEpochs(begun, 2)
		return
	}
	if named == nil || named[1] != fmt.Sprint(stepsPerEpoch) {
		p.Fatalf("the run started again in %s, without naming %s:\n%s", others[0], begun, out)
	}
	if !warnsOfOtherDir.MatchString(out) {
		p.Errorf("%s is named without a warning:\n%s", begun, out)
	}
	if outer, inner := begun, others[0]; filepath.Dir(inner) == outer {
		for _, out := range []string{p.wantEpochs(outer, 1), p.do("history", outer)} {
			if !strings.Contains(out, "The one in "+inner+" is newer") {
				p.Errorf("%s is not named:\n%s", inner, out)
			}
		}
	}
	advised := shell.Split(named[2])
	if second.name == "go" {
		advised = []string{"--dir", named[3]}
	}
	p.do(slices.Concat(second.args, advised)...)
	p.wantEpochs(begun, 2)
	p.do("history", begun)
}

func TestARunContinuesUnderAnotherHostName(t *testing.T) {
	t.Parallel()
	p := newWorkDir(t)
	p.setEpochs(1)
	p.do("run", "job.yaml", "--threads", "1", "--name", "former-name")
	p.setEpochs(2)
	p.do("run", "job.yaml", "--threads", "1")
	if dirs := p.runDirs(); len(dirs) != 1 {
		t.Fatalf("the runs are in %q", dirs)
	}
	p.wantEpochs(p.runDirs()[0], 2)
}

func TestANodeOfAClusterIsNotWarnedOfItsPeers(t *testing.T) {
	t.Parallel()
	p := newWorkDir(t)
	p.setEpochs(1)
	p.do("run", "job.yaml", "--threads", "1", "--name", "a")
	p.setEpochs(2)
	out := p.do(strings.Fields("run job.yaml --threads 1 --name b --expect 2 --expect-for 1ms")...)
	if !continueAdvice.MatchString(out) || warnsOfOtherDir.MatchString(out) {
		t.Errorf("want the directory of the other node in a plain remark:\n%s", out)
	}
}
