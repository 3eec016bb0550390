package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/dlnode/dlnode/internal/rundir"
)

// follow waits for a command to succeed, and pastes the command that it suggests after some words into a shell.
func (c *deskCommand) follow(words string) *deskCommand {
	c.t.Helper()
	return c.shell(c.exits(0).says(regexp.QuoteMeta(words) + `:\n  (.+)`))
}

// The suggested commands continue from the saved step, and give the result of a command that was not interrupted.
func TestTheAdviceToResumeWorksInAShell(t *testing.T) {
	const (
		dir     = `it's my $(run); 1`
		dirFlag = ` --dir "it's my \$(run); 1"`
		onHost  = " --bind 127.0.0.1:0 --hosts a"
		hostRun = "a/.dlnode/runs/*/run"
		run     = "train job.yaml --threads 1"
		search  = "tune search.yaml -n 1 --threads 1"
		trial   = "/trials/000"
	)
	// begin starts a command, and returns once the node with a directory is between two checkpoints.
	begin := func(d *desk, command, node string) *deskCommand {
		d.slow()
		c := d.shell("dlnode " + command + dirFlag)
		d.journalReachesBrake(node)
		return c
	}
	resumeSearch := func(c *deskCommand) {
		c.signal(syscall.SIGINT).exits(0)
		step := c.savedStep(dir + trial)
		c.release()
		c.follow("to resume").endsLike(search, searchSums)
		events := readFile(c.t, rundir.Dir(c.path(laptop, dir, trial, "node-1")).Journal())
		if step < brakeStep || !strings.Contains(events, fmt.Sprint("with step ", step)) {
			c.t.Errorf("the first trial has not continued from step %d", step)
		}
		c.isClean()
	}
	onDesks(t, map[string]func(*desk){
		"a search": func(d *desk) {
			resumeSearch(begin(d, search, laptop+"/"+dir+trial+"/node-1"))
		},
		"a search on a host": func(d *desk) {
			resumeSearch(begin(d, search+onHost, hostRun+"/search"+trial+"/node-1"))
		},
		"a run on a host": func(d *desk) {
			first := begin(d, run+onHost, hostRun).signal(syscall.SIGINT)
			second := first.follow("to resume")
			second.says("resuming at step " + first.says(`left at step ([1-9]\d+) `) + "\n")
			second.detach()
			step := second.follow("stops and fetches it").exits(0).says(`stopped at step ([1-9]\d+), and fetched`)
			d.release()
			first.follow("to resume").exits(0, "resuming at step "+step+"\n").endsLike(run, modelSum)
			d.isClean()
		},
	})
}
