package tuner

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"sync"

	"github.com/dlnode/dlnode/internal/launch/fleet"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/tune"
)

// An idle worker adds a node to a running trial: training is elastic, so the result stays the same. On the same machine, the node
// is added to the trial's fleet. A trial of another machine gets a local fleet whose nodes join the remote ones, so it continues
// here if the other machine fails.

// join trains a trial together with another machine, until it ends or a new trial is available for this worker. If that fails,
// for example because of a firewall, this machine continues with its own trials.
func (t *Tuner) join(ctx context.Context, one *trial) error {
	var attending sync.WaitGroup
	attending.Go(func() {
		t.attend(ctx, one)
		one.yield()
	})
	err := t.train(ctx, one)
	attending.Wait()
	if err != nil && ctx.Err() == nil {
		t.cfg.Warn(fmt.Errorf("this machine can't join the trials of other machines: %w", err))
		t.mu.Lock()
		defer t.mu.Unlock()
		t.apart = true
		return nil
	}
	return err
}

// attend returns when a trial has ended, when there is work for a free worker, or with ctx.
func (t *Tuner) attend(ctx context.Context, one *trial) {
	for {
		t.mu.Lock()
		w, changed := t.look(), t.changed.Next()
		t.mu.Unlock()
		if w.Verb == tune.Train || w.Verb == tune.Add {
			return
		}
		select {
		case <-one.over:
			return
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// help adds a node of this machine to the trial, until the trial ends or there is one for this worker alone.
func (r *trial) help(ctx context.Context) {
	defer r.pace.helped(-1)
	r.mu.Lock()
	f := r.nodes
	r.helpers++
	id := rundir.NodeName(1 + r.helpers)
	r.mu.Unlock()
	fits := f != nil && r.t.budget.tryReserve(r.need)
	if fits {
		defer r.t.budget.release(r.need)
	}
	joined := fits && f.Join(id) == nil // else the trial is about to end, or its processes are started again
	r.t.attend(ctx, r)
	if joined {
		_ = f.Leave(id) // the error says that it has ended
	}
}

// helped counts the nodes of this machine.
func (p *pace) helped(by int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nodes += by
}

// yield makes the trial end here without a result.
func (r *trial) yield() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.yielded = true
	r.pause()
}

// watch is called by the fleet with each progress.
func (r *trial) watch(f *fleet.Fleet, p train.Progress) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.nodes = f
	if p.Step > r.reached { // deaths must not decide the result of a trial that advances
		r.reached = p.Step
		f.Forget()
	}
}

// reach lets the nodes of other machines join those of the trial, and these join others.
func (r *trial) reach(c *fleet.Config) {
	if c.Host = r.t.peers.host(); c.Host == "" {
		return
	}
	c.Label, c.Machine = rand.Text(), r.t.cfg.Gossip.Name
	if r.joins.Join != "" {
		c.Label, c.Join = r.joins.Label, []string{r.joins.Join}
	}
	if secrets := r.t.cfg.Gossip.Secrets(); len(secrets) > 0 {
		c.Env = append(c.Env, "DLNODE_SECRET="+string(bytes.Join(secrets, []byte("\n"))))
	} else if r.t.cfg.Gossip.Insecure {
		c.Args = append(c.Args, "--insecure")
	}
	c.Ready = func(ready train.Ready) {
		r.pace.mu.Lock()
		defer r.pace.mu.Unlock()
		r.pace.address, r.pace.label = ready.Gossip, c.Label
	}
}
