package main

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

const sharedUsage = "form one cluster with all nodes that have this flag and the same run directory, on a shared file system (default true for the tasks of srun)"

// followAllocation limits the process to its share of a Slurm allocation, which not every site enforces.
func (cmd *runCommand) followAllocation() {
	t := cmd.slurm
	if t.CPUs > 0 && cmd.getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), max(t.CPUs, cmd.threads)))
	}
	if t.InJob && cmd.getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(min(memlimit.Soft(), cmp.Or(t.Memory, memlimit.Bytes()/int64(t.OnHost))/10*9))
	}
}

// shares reports whether the node meets others in its run directory, whose default is usual.
func (cmd *runCommand) shares(usual string) bool {
	t := cmd.slurm
	switch {
	case cmd.sharedSet:
		return cmd.shared
	case len(cmd.join) > 0 || cmd.emptyJoin:
		return false
	case cmd.listen || cmd.bind != "": // the other tasks may have --join
		if t.Tasks > 1 {
			cmd.notef("warning: with --listen or --bind, the %d tasks do not find each other (omit it, or use --bind with --shared)", t.Tasks)
		}
		return false
	case t.Tasks > 1:
		return true
	}
	namedAfterHost := !cmd.solo && !cmd.named && cmd.dir == ""
	wasShared := rendezvous.Exists(cmp.Or(cmd.dir, usual+cmd.arraySuffix())) && (t.ArrayIndex == "" || cmd.dir == "")
	return t.InJob && wasShared || t.Requeued && namedAfterHost
}

// arraySuffix returns what keeps the default directories of an array's jobs apart, unless they are meant to share one.
func (cmd *runCommand) arraySuffix() string {
	if cmd.slurm.ArrayIndex == "" || cmd.shared {
		return ""
	}
	return "_" + cmd.slurm.ArrayIndex
}

// openShared opens the directory of --dir, or the one in which a single node has begun the job, or else the first of usual, usual-2, ...
// that no other job has taken.
func (cmd *runCommand) openShared(usual, jobFile string) (rendezvous.Dir, error) {
	if cmd.dir != "" {
		return rendezvous.Open(cmd.dir, jobFile, newSecret())
	}
	first := usual + cmd.arraySuffix()
	path, next := first, 2
	if !cmd.solo && !rendezvous.Exists(first) && (first == usual || cmd.slurm.Requeued) {
		if own, others := runsOfHosts(usual, jobFile); own != "" {
			return rendezvous.Open(own, jobFile, newSecret())
		} else if others && first == usual { // their journals would count as this run's
			path, next = rundir.Numbered(first, 2), 3
		}
	}
	for ; ; next++ {
		d, err := rendezvous.Open(path, jobFile, newSecret())
		if err != nil || sameJob(d.JobFile, jobFile) || !files.Exists(d.JobFile) { // a missing file was renamed
			return d, err
		}
		path = rundir.Numbered(first, next)
	}
}

// runsOfHosts returns the directory runs/JOB/HOST in which dlnode run has got furthest with a job, and whether other jobs have such
// directories. parent is runs/JOB.
func runsOfHosts(parent, jobFile string) (own string, others bool) {
	var furthest uint64
	hosts, _ := os.ReadDir(parent) // it need not exist
	for _, host := range hosts {
		dir := filepath.Join(parent, host.Name())
		if file := rundir.Dir(dir).StartedBy(); !sameJob(file, jobFile) {
			others = others || file != ""
			continue
		}
		own = cmp.Or(own, dir)
		if run, _ := run.NewestRun(rundir.Dir(dir).Checkpoints()); run != nil && run.Newest.Transition > furthest {
			own, furthest = dir, run.Newest.Transition
		}
	}
	return own, others
}

// sameJob reports whether two job files have the same path or the same text.
func sameJob(a, b string) bool {
	if a == b {
		return true
	}
	textA, errA := os.ReadFile(a)
	textB, errB := os.ReadFile(b)
	return errA == nil && errB == nil && bytes.Equal(textA, textB)
}
