package sim

import (
	"cmp"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
)

// stopLimit is the time within which a node must exit after it is asked to leave or to stop, whatever the others and its disk do.
const stopLimit = 3 * time.Minute

// stateWait replaces the minutes for which nodes wait for a later state.
const stateWait = 4 * time.Second

// stopRun asks some nodes to stop the run, as dlnode stop asks the nodes that it reaches. The disk of one node may hang
// meanwhile.
func (c *Cluster) stopRun() {
	if p := c.victim(); p != nil && c.chance(0.6) {
		p.hangDisk(c.rnd.IntN(3))
	}
	for i, p := range c.running() {
		if i == 0 || c.chance(0.8) {
			p.awaitsStop = true
			p.after(c.latency(), p.stopWithRun)
		}
	}
}

func (p *process) stopWithRun() {
	p.logf("is asked to stop the run")
	p.awaitsStop = false
	p.host.Stop()
}

// hangDisk makes the disk of a process stop answering it after some more operations.
func (p *process) hangDisk(operations int) {
	p.logf("the disk hangs after %d operations", operations)
	p.diskHangsIn = operations + 1
}

// diskHangs reports whether a save or a fetch that begins now never ends.
func (p *process) diskHangs() bool {
	if p.diskHangsIn > 1 {
		p.diskHangsIn--
		return false
	}
	return p.diskHangsIn == 1
}

// Fetch copies the newest checkpoint of the node at an address, and lists those on the disk.
func (p *process) Fetch(addr string, done func(version, step uint64, err error)) {
	if p.diskHangs() {
		return
	}
	list := func(err error) {
		s, loadErr := p.storedState()
		if loadErr != nil {
			done(0, 0, loadErr)
			return
		}
		done(s.Transition, s.Step, err)
	}
	if addr == "" {
		p.after(p.c.between(0, p.c.opt.Faults.Disk), func() { list(nil) })
		return
	}
	var newest *step.State
	p.call("fetch", addr, callTimeout, func(from *process, answer func([]byte, error)) {
		var err error
		newest, err = from.storedState()
		answer(nil, err)
	}, func(_ []byte, err error) {
		if err != nil || newest.Transition == 0 { // the other node's checkpoint may be corrupt
			list(cmp.Or(err, checkpoint.ErrNone))
			return
		}
		p.Save(step.Snapshot(p.task, newest), func(r checkpoint.Result) { list(r.Err) })
	})
}

// stoppedAlike checks that the nodes which have stopped together without a failure have the same checkpoint, if the network has worked.
func (k *checks) stoppedAlike() {
	if k.c.opt.Faults.Incidents > 0 {
		return
	}
	var first *process
	for _, p := range k.ended {
		s := p.host.Node().Stopping()
		if s == nil || p.exit.Err != nil {
			continue
		}
		if first = cmp.Or(first, p); s.Failure != "" || p.disk.durable != first.disk.durable {
			k.fail("stop", "%s has stopped with version %d, and %s with %d: %s", p.name(), p.disk.durable, first.name(), first.disk.durable, s.Failure)
		}
	}
}

// loseDonor starts a node, and makes the first donor that serves it a state fail or leave.
func (c *Cluster) loseDonor() {
	late := c.startWith(view.CopyingData, fmt.Sprintf("late-%d", len(c.processes)+1), 0)
	if late.alive {
		late.doomsDonor = true
		late.copyData(c.between(0, 2*time.Second))
	}
}

// copyData makes a process announce that it is copying the data, for some time.
func (p *process) copyData(takes time.Duration) {
	p.copiesData, p.dataAt = true, p.c.now+takes
	p.handle(func() { p.host.HasData(view.CopyingData) })
	p.after(takes, func() {
		p.copiesData = false
		p.host.HasData(view.CopiedData)
	})
}

// doom makes a donor fail or leave soon.
func (c *Cluster) doom(donor *process) {
	c.after(c.between(0, c.opt.Faults.Transfer), func() {
		switch {
		case c.healed || !donor.alive:
		case c.chance(0.4):
			donor.leave()
		default:
			c.killProcess(donor, []killMode{killed, powerLoss}[c.rnd.IntN(2)])
		}
	})
}
