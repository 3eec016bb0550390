package step

import (
	"runtime/debug"
	"sort"

	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// With exchanges, a node holds all microbatches of its share at once (lockstep.go). It needs no memory for the shares
// of other nodes, so a cluster can train on a batch that none of its nodes can hold.

// HeldUnits returns the number of microbatches that all nodes together hold at once. It is 0 without exchanges.
func (t *Task) HeldUnits() int { return t.trainer.heldUnits(t) }

// evenShare returns the most of these that one of some equal nodes holds.
func (t *Task) evenShare(nodes int) int { return (t.HeldUnits() + nodes - 1) / nodes }

// ShareResident is [Task.Resident] for a node that never computes more than its even share among some nodes.
func (t *Task) ShareResident(threads, nodes int) int64 {
	if t.HeldUnits() == 0 {
		return t.Resident(threads, nodes)
	}
	_, most := t.trainer.shareBytes(t, t.evenShare(nodes), threads)
	return t.residentHolding(nodes, most+int64(t.Trained.QuantizedBytes()))
}

// residentHolding is resident for a result of shareBytes, which includes Memory.Paused.
func (t *Task) residentHolding(nodes int, share int64) int64 {
	return t.resident(nodes, share-t.Memory().Paused)
}

// checkShare returns an error unless each of some local nodes can hold a number of microbatches.
func (t *Task) checkShare(units, threads, nodes, world int, data int64) *memlimit.Error {
	least, _ := t.trainer.shareBytes(t, units, threads)
	m := t.Memory()
	return memlimit.Check(int64(nodes)*t.residentHolding(world, least)+data, m.Total(0)-m.Paused+least)
}

// Room returns how many of the [Task.HeldUnits] a node can hold that has passed [Task.CheckNodes], or 0 for all.
func (t *Task) Room(threads, world int, data int64) int {
	units := t.HeldUnits()
	if units < 2 || world == 1 || t.checkWhole(1, world, data) == nil {
		return 0
	}
	return max(1, sort.Search(units-1, func(i int) bool { return t.checkShare(i+1, threads, 1, world, data) != nil }))
}

// equipment is the memory that the workers of an engine have, if there is too little for all: see allotment.shared.
type equipment struct {
	workers   int // the first ones have a gradient and a workspace
	workspace int // the most bytes of each
}

// equipmentFor divides the memory among a share of some microbatches. The machine has machineUnits in all.
func (e *Engine) equipmentFor(share, machineUnits int) equipment {
	workers := max(share, e.concurrentWorkers())
	_, most := e.task.workspaceBytes(fusion{})
	others := e.task.workerBytes(fusion{}) - most
	return equipment{workers, asInt(min(most, e.sharedBytes/int64(max(workers, machineUnits))-others))}
}

// equipFor gives the memory to the workers of this rank's share in an attempt with exchanges. So they recompute only
// the activations that don't fit. A short batch keeps the equipment of the full ones.
func (e *Engine) equipFor(a *Attempt, share int) {
	if e.sharedBytes == 0 || share == e.equippedShare && a.MachineUnits == e.equippedMachine {
		return
	}
	had, wanted := e.equipment, e.equipmentFor(share, a.MachineUnits)
	suffices := wanted.workers <= had.workers && wanted.workspace >= had.workspace
	if suffices && Microbatches(e.task, a) < MostUnits(e.task) {
		return
	}
	e.equippedShare, e.equippedMachine = share, a.MachineUnits
	if wanted != had {
		e.equip(wanted)
	}
}

func (e *Engine) equip(wanted equipment) {
	for i, w := range e.workers {
		if i >= wanted.workers {
			w.grads = nil
		}
		if i >= wanted.workers || wanted.workspace != e.equipment.workspace {
			w.ws = nil
		}
	}
	debug.FreeOSMemory() // before the new workspaces are written
	for _, w := range e.workers[:wanted.workers] {
		if w.grads == nil {
			w.grads = pages.Float32s(e.task.GradientLen())
		}
		if w.ws == nil {
			w.newWorkspace(wanted.workspace)
		}
	}
	e.equipment = wanted
}
