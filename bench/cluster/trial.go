package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// trial is one start of `dlnode run` on all machines of a model.
type trial struct {
	model
	job            jobFile
	apart          bool   // each machine trains alone, with another seed
	cold           bool   // only the first machine has the job and its files, and has not decoded them
	standby        bool   // nodes may go on standby
	fullRoundsFrom uint64 // see overlay/ramp.go.txt
	kill           uint64 // the step after which the first machine is killed; 0 means never
	enough         func(*timeline) bool
	measuredFrom   uint64 // the step after which timeline.busy is measured
	onWindow       func() // called repeatedly from then on; may be nil

	env [][]string // further variables of each node; may be nil
}

// train runs a trial until enough is true for each run or the run is finished. It returns a timeline for each run.
func (b *bench) train(ctx context.Context, t trial) ([]timeline, error) {
	timelines := make([]timeline, 1)
	if t.apart {
		timelines = make([]timeline, t.machines)
	}
	return timelines, withMachines(t.model, b.dir, func(s *machines) error {
		if err := s.limit(); err != nil {
			return err
		}
		tails, err := b.startNodes(s, t)
		if err != nil {
			return err
		}
		m := newMeter(s)
		err = s.await(ctx, func() (bool, error) {
			for i, tail := range tails {
				if err := tail.Next(timelines[i%len(timelines)].add); err != nil && !errors.Is(err, fs.ErrNotExist) {
					return false, err
				}
			}
			if err := m.beginAfter(&timelines[0], t.measuredFrom); err != nil {
				return false, err
			}
			if t.onWindow != nil && !m.began.IsZero() {
				t.onWindow()
			}
			if first := s.processes[0]; t.kill > 0 && first.Running() && len(spansOf(timelines[0].spans(), step.Update, t.kill-1)) > 0 {
				if _, err := first.Kill(); err != nil {
					return false, err
				}
			}
			return !slices.ContainsFunc(timelines, func(l timeline) bool { return !l.finished && !t.enough(&l) }), nil
		})
		if err == nil {
			timelines[0].busy, err = m.shares()
		}
		return err
	})
}

// startNodes starts the nodes and returns their journals.
func (b *bench) startNodes(s *machines, t trial) (tails []*journal.Tail, err error) {
	env := s.nodeEnv(t.fullRoundsFrom)
	if t.cold {
		env = append(env, "DLNODE_DATA="+filepath.Join(s.dir, "data"))
	}
	secret := t.secret()
	for i := range t.machines {
		n := rig.Node{Name: fmt.Sprint("node-", i), Dir: s.dir, Program: string(b.program), Through: s.inGroup(i), Standby: t.standby, Env: env}
		n.Secret = secret
		if t.env != nil {
			n.Env = slices.Concat(env, t.env[i])
		}
		n.Job = filepath.Join(s.dir, n.Name+".yaml")
		if t.apart {
			t.job = t.job.with("seed", i)
		}
		if err := t.job.write(n.Job); err != nil {
			return nil, err
		}
		switch {
		case t.cold && i > 0:
			n.Place, n.Invited = s.network.Place(i), s.network.Place(0).Server
		case t.cold:
			n.Place, n.Expect, n.Flags = s.network.Place(i), t.machines+1, []string{"--listen", "--expect-for", "1h"}
		case t.apart || t.machines == 1:
			n.Place.Exec = s.network.Exec(i)
		default:
			n.Place, n.Expect = s.network.Place(i), t.machines
			for other := range t.machines {
				if other != i {
					n.Join = append(n.Join, s.network.Place(other).Gossip)
				}
			}
		}
		if err := s.watch(n.Start()); err != nil {
			return nil, err
		}
		tails = append(tails, journal.NewTail(rundir.Dir(s.dir).Node(n.Name).Journal()))
	}
	return tails, nil
}
