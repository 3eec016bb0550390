package startup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// A node that joins by invitation opens no path, URL or bucket that its job names. Two rules ensure this for all job fields, including
// future ones, and this file has both:
//
//   - JoinedJob accepts only a canonical form, which has no field that locates something.
//   - joinedTask builds the task from that job and from the bytes of other nodes. It uses neither the Loader nor dataset.Open, which
//     are what opens the files of a job.
//
// A host also reads the bucket in Env.TableAt. That address comes from its own user's login, not from an invitation.

// JoinedJob returns the job of an invitation. Its name is a valid file name, and its checkpoints are in the run directory.
func JoinedJob(inv *agent.Invitation) (*job.Job, error) {
	maths, err := job.Restore([]byte(inv.Job))
	if err != nil {
		return nil, fmt.Errorf("cannot read the job of the cluster; use the same release of dlnode on all machines: %w", err)
	}
	if string(maths.Canonical()) != inv.Job {
		return nil, errors.New("the job of the cluster is not in canonical form, so it may name files; use the same release of dlnode on all machines")
	}
	if _, ok := maths.Data.(dataset.Spec); !ok {
		return nil, errors.New("the cluster trains on a custom dataset of a Go program, which other machines cannot copy")
	}
	j := job.Default()
	j.Maths, j.MinNodes = *maths, max(inv.MinNodes, 1)
	j.Checkpoint.EverySteps = max(inv.EverySteps, 0)
	j.Checkpoint.Keep = max(inv.Keep, 0)
	j.Checkpoint.Replicas = max(inv.Replicas, 1)
	j.Checkpoint.EveryMinutes = max(inv.EveryMinutes, 0)
	j.Checkpoint.SharedBase = inv.SharedBase
	invalid, _ := errors.AsType[job.Errors](j.Validate())
	for _, e := range invalid {
		if e.Field == "name" { // Restore accepts any name, and has checked the rest
			return nil, fmt.Errorf("cannot join the job of the cluster: %w", e)
		}
	}
	return j, nil
}

// setJoinedTask is setTask for a node that joins by invitation.
func (n *node) setJoinedTask() error {
	store, err := checkpoint.Open(checkpoint.OS(), n.Checkpoints)
	if err != nil {
		return err
	}
	start, err := run.ForkStart(store, n.Joined.Run)
	if err != nil {
		n.Log.Warn("cannot read the initial state of the run; copying it again", "dir", n.Checkpoints)
	}
	spec, kept := n.Job.Data.(dataset.Spec), n.Loader.Env.KeepDir
	n.Joined.Cache.Limit = cmp.Or(n.Joined.Cache.Limit, n.Loader.Env.KeepBytes)
	n.FromPeers = &agent.FromPeers{
		Job: n.Job, Kept: dataset.KeptFromPeers(kept, spec) && (start != nil || !n.Joined.Forked),
		OwnData: n.Loader.Env.TableAt != "",
		Forget:  func() error { return dataset.ForgetPeers(kept) },
		Open: func(ctx context.Context, others dataset.Source) (*step.Task, error) {
			t, err := n.joinedTask(ctx, others, start)
			if err != nil {
				return nil, err
			}
			notes, err := t.Notes()
			if err != nil {
				return nil, run.DataError{Err: err}
			}
			if err := n.checkCache(t); err != nil {
				return nil, err
			}
			n.announce(t, notes)
			return t, nil
		},
	}
	return nil
}

// joinedTask builds the task of the run that the invitation names. start is its initial state, or nil if this node doesn't have that.
func (n *node) joinedTask(ctx context.Context, others dataset.Source, start *checkpoint.Snapshot) (_ *step.Task, err error) {
	if n.Joined.Forked && start == nil {
		if start, err = agent.CopyStart(ctx, others); err != nil {
			return nil, err
		}
	}
	env := run.GuestEnv(n.Loader.Env, n.Job, others)
	env.Log = n.Log
	train, test, err := dataset.OpenPeers(ctx, n.Job.Data.(dataset.Spec), env)
	if err != nil {
		return nil, run.DataError{Err: err}
	}
	n.opened = append(n.opened, train, test)
	t, err := step.Fork(n.Job, train, test, start)
	if err != nil {
		return nil, &run.ConfigError{Err: err}
	}
	if t.Trajectory != n.Joined.Run {
		err = fmt.Errorf("the job, data and initial state that the other nodes sent have the run fingerprint %x, expected %x; restart this node to retry",
			t.Trajectory[:8], n.Joined.Run[:8])
		return nil, errors.Join(err, dataset.ForgetPeers(env.KeepDir))
	}
	return t, nil
}
