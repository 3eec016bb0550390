package main

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/launch/dispatch"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// localRun is a directory in the output of dlnode runs list.
type localRun struct {
	Dir   rundir.Dir `json:"dir"`
	State string     `json:"state"` // see localStatesHelp
	Step  uint64     `json:"step"`  // of the newest checkpoint
	Has   string     `json:"has,omitempty"`
	Saved time.Time  `json:"saved,omitzero"`
	Error string     `json:"error,omitempty"` // why it is unreadable
}

const localStatesHelp = "  finished     it has its final model, or all its trials\n" +
	"  running      one of its nodes answers\n" +
	"  unfinished   a run that was stopped, or a search with trials left, which may be running\n" +
	"  unreachable  no node answers: it was killed, or it needs the secret in DLNODE_SECRET\n" +
	"  remote       it is on hosts or pods, which 'dlnode status RUN' asks\n" +
	"  unreadable   its checkpoints or results cannot be read"

// listLocal prints the runs in the default directory.
func (cmd *runsCommand) listLocal(ctx context.Context) error {
	dirs, err := locate.RunsIn(rundir.Parent)
	if err != nil {
		return err
	}
	runs := make([]localRun, len(dirs))
	var queries sync.WaitGroup // a silent node takes seconds
	for i, dir := range dirs {
		runs[i] = readLocalRun(dir)
		if runs[i].State != "finished" && files.Exists(dir.Roster()) {
			queries.Go(func() { runs[i].State = cmd.stateOfNodes(ctx, dir) })
		}
	}
	queries.Wait()
	switch {
	case ctx.Err() != nil:
		return errInterrupted
	case cmd.json:
		cmd.stdout.json(runs)
	case len(runs) == 0:
		cmd.notef("there are no runs in the directory %s; --hosts and --kubernetes look elsewhere", rundir.Parent)
	default:
		cmd.printLocalRuns(runs)
	}
	return nil
}

// readLocalRun describes a run by its files.
func readLocalRun(dir rundir.Dir) localRun {
	p, err := locate.ProgressOf(dir)
	r := localRun{Dir: dir, State: "unfinished", Step: p.Step, Has: p.Text, Saved: p.Saved}
	switch {
	case err != nil:
		r.State, r.Error = "unreadable", err.Error()
	case dispatch.IsDispatched(string(dir)):
		r.State = "remote"
	case p.Finished:
		r.State = "finished"
	}
	return r
}

// stateOfNodes returns the state of a run whose directory lists nodes.
func (cmd *runsCommand) stateOfNodes(ctx context.Context, dir rundir.Dir) string {
	node, err := callRun(ctx, dir, cmd.credentials(""), asOwner)
	if err != nil {
		return "unreachable"
	}
	node.client.Close()
	return "running"
}

func (cmd *runsCommand) printLocalRuns(runs []localRun) {
	t := table{{"RUN", "STATE", "HAS", "SAVED"}}
	for _, r := range runs {
		t.add(r.Dir, r.State, cmp.Or(r.Has, "-"), cellIf(!r.Saved.IsZero(), r.Saved.Local().Format("2006-01-02 15:04")))
		if r.Error != "" {
			cmd.notef("warning: %s: %s", r.Dir, r.Error)
		}
	}
	cmd.stdout.table(t)
}
