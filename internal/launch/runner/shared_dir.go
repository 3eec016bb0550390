package runner

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/dlnode/dlnode/internal/net/secret"
	"github.com/dlnode/dlnode/internal/node/rendezvous"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// Shares reports whether the node shares its run directory with other nodes. usual is the default directory, and note
// receives a warning.
func (o Options) Shares(usual rundir.Dir, note func(text string)) bool {
	t := o.Slurm
	switch {
	case o.Shared != nil:
		return *o.Shared
	case len(o.Join) > 0 || o.EmptyJoin:
		return false
	case o.Listen || o.Bind != "" && !o.bindsNetwork: // the other tasks may have --join
		if t.Tasks > 1 {
			note(fmt.Sprintf("warning: with --listen or --bind, the %d tasks do not find each other (omit it, or use --bind with --shared)", t.Tasks))
		}
		return false
	case t.Tasks > 1:
		return true
	}
	namedAfterHost := o.Mode != Solo && !o.Named && o.Dir == ""
	wasShared := rendezvous.Exists(cmp.Or(o.Dir, string(o.inArray(usual)))) && (t.ArrayIndex == "" || o.Dir == "")
	return t.InJob && wasShared || t.Requeued && namedAfterHost
}

// inArray gives each job of a Slurm array its own default directory, unless the jobs are meant to share a directory.
func (o Options) inArray(usual rundir.Dir) rundir.Dir {
	if o.Slurm.ArrayIndex == "" || o.Shared != nil && *o.Shared {
		return usual
	}
	return usual.ForArrayTask(o.Slurm.ArrayIndex)
}

// openShared opens the shared run directory. That is Dir if it is set, or the directory in which a single node has
// begun this job, or else the first of usual, usual-2, ... that no other job has taken.
func (o Options) openShared(jobFile string, usual rundir.Dir) (rendezvous.Dir, error) {
	open := func(path string) (rendezvous.Dir, error) { return rendezvous.Open(path, jobFile, secret.New()) }
	if o.Dir != "" {
		return open(o.Dir)
	}
	first, number := o.inArray(usual), 1
	mayHaveRunAlone := o.Mode != Solo && (first == usual || o.Slurm.Requeued)
	if mayHaveRunAlone && !rendezvous.Exists(string(first)) {
		own, others := runsOfHosts(usual, jobFile)
		if own != "" {
			return open(string(own))
		}
		if others && first == usual { // their journals would count as this run's
			number = 2
		}
	}
	for ; ; number++ {
		d, err := open(rundir.Numbered(string(first), number))
		if err != nil || sameJob(d.JobFile, jobFile) || !files.Exists(d.JobFile) { // a missing file was renamed
			return d, err
		}
	}
}

// runsOfHosts returns the directory runs/JOB/HOST in which dlnode run has got furthest with a job, and whether other jobs have such
// directories. parent is runs/JOB.
func runsOfHosts(parent rundir.Dir, jobFile string) (own rundir.Dir, others bool) {
	var furthest uint64
	hosts, _ := parent.Subdirs() // it need not exist
	for _, dir := range hosts {
		if file := dir.StartedBy(); !sameJob(file, jobFile) {
			others = others || file != ""
			continue
		}
		own = cmp.Or(own, dir)
		if r, _ := run.NewestRun(dir.Checkpoints()); r != nil && r.Newest.Transition > furthest {
			own, furthest = dir, r.Newest.Transition
		}
	}
	return own, others
}

// sameJob reports whether two job files have the same path or the same text.
func sameJob(a, b string) bool {
	if a == b {
		return true
	}
	textA, errA := files.ReadRegular(a, files.MaxText)
	textB, errB := files.ReadRegular(b, files.MaxText)
	return errA == nil && errB == nil && bytes.Equal(textA, textB)
}
