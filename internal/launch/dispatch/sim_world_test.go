package dispatch

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/launch/access"
	"github.com/dlnode/dlnode/internal/launch/host"
	"github.com/dlnode/dlnode/train/report"
)

// This file models the machines of the simulation in sim_test.go: what package host and a node do with their orders.

const simSteps = 200 // of a run; a node computes one step in each second, and saves every tenth

// A simWork says how far some work is. A run has only its first element, the step. A search has the step of each trial,
// and then 1 if it has the model of the best trial. Only the machine that has trained that trial gets the model.
type simWork [simTrials + 1]uint64

const (
	simTrials     = 5
	simTrialSteps = 40
	simBestTrial  = 1
	simModel      = simTrials // its index in a simWork
)

// simGoal returns the finished work of a kind.
func simGoal(kind string) (goal simWork) {
	if kind == "" {
		return simWork{simSteps}
	}
	for trial := range simTrials {
		goal[trial] = simTrialSteps
	}
	goal[simModel] = 1
	return goal
}

func (w simWork) merged(other simWork) simWork {
	for i := range w {
		w[i] = max(w[i], other[i])
	}
	return w
}

func (w simWork) covers(other simWork) bool { return w.merged(other) == w }

// results returns the trials that have ended, which the machines of a search tell each other.
func (w simWork) results() (ended simWork) {
	for trial, step := range w[:simTrials] {
		if step == simTrialSteps {
			ended[trial] = step
		}
	}
	return ended
}

func (w simWork) sum() (steps uint64) {
	for _, step := range w {
		steps += step
	}
	return steps
}

// A simComputer is a host or a pod.
type simComputer struct {
	name string // by which ssh or kubectl reaches it
	addr string // of its node
	set  string // its StatefulSet; "" for a host
	disk *simDisk
	off  bool
	cut  bool // it runs, but nothing reaches it
	boot int  // connections end when it changes
}

// A simDisk may be the home directory of several hosts.
type simDisk struct {
	dirs []*simDir
	full bool
}

// A simDir is a host.Dir.
type simDir struct {
	name            string
	orders          host.Orders
	former          []string
	on              *simComputer // runs its node; nil without a node
	phase           host.Phase
	seeded, hasData bool
	step, saved     simWork
	trial           int // that its node trains, from 1; 0 if there is none
}

func (d *simDisk) dir(name string) *simDir {
	if i := slices.IndexFunc(d.dirs, func(dir *simDir) bool { return dir.name == name }); i >= 0 {
		return d.dirs[i]
	}
	return nil
}

func (d *simDir) describe() host.Saved {
	detail, err := json.Marshal(d.saved)
	if err != nil {
		panic(err)
	}
	return host.Saved{Newest: d.saved.sum(), Step: d.saved.sum(), Detail: detail}
}

// start starts a node if the orders require it.
func (d *simDir) start(on *simComputer) {
	if d.on == nil && !d.orders.Hold && !d.phase.Ended() {
		d.on, d.phase = on, host.Running
		d.step, d.trial = d.saved, 0
	}
}

// leave ends the node, which saves its state if it can.
func (d *simDir) leave(phase host.Phase) {
	if d.on == nil {
		return
	}
	if !d.on.disk.full {
		d.saved = d.step
	}
	d.on, d.phase = nil, phase
}

// crash ends the processes of a computer.
func (c *simComputer) crash() {
	c.boot++
	for _, d := range c.disk.dirs {
		if d.on == c {
			d.on, d.phase = nil, ""
		}
	}
}

var errSimFull = errors.New("no space left on device")

// store is like session.store in package host.
func (c *simComputer) store(name string, o host.Orders) error {
	d := c.disk.dir(name)
	if d != nil && d.phase == host.Failed && !o.Stop && o.Attempt != d.orders.Attempt {
		d.phase, d.orders.Attempt = "", o.Attempt
	}
	switch {
	case d == nil && o.Stop:
	case d == nil && c.disk.full:
		return errSimFull
	case d == nil:
		c.disk.dirs = append(c.disk.dirs, &simDir{name: name, orders: o})
	case o.Stop || (d.orders.Stop && o.Resumes <= d.orders.Resumes):
		d.orders.Stop, d.orders.Hold, d.orders.Resumes = true, false, max(o.Resumes, d.orders.Resumes)
	default:
		if (host.State{Phase: d.phase}).Resumable() && o.Resumes > d.orders.Resumes {
			d.phase = ""
		}
		d.orders = o
	}
	return nil
}

// report is like session.report in package host.
func (c *simComputer) report(id, name string) (r host.Report) {
	for _, d := range c.disk.dirs {
		if node, ok := strings.CutPrefix(d.name, host.DirName(id, "")); ok && d.name != name {
			r.Siblings = append(r.Siblings, host.Sibling{Node: node, Active: d.on != nil, Saved: d.describe()})
		}
	}
	d := c.disk.dir(name)
	if r.Absent = d == nil; r.Absent {
		return r
	}
	r.Saved, r.Active, r.Phase, r.Seeded, r.Former, r.Resumes = d.describe(), d.on != nil, d.phase, d.seeded, d.former, d.orders.Resumes
	if d.phase == host.Failed {
		r.Error = errSimFull.Error()
	}
	if d.on != nil && d.hasData {
		r.Holds, r.Ready = true, &report.Ready{}
		r.Progress = &report.Progress{Step: d.step.sum()}
		r.Addrs = []string{d.on.addr}
	}
	return r
}

// dirs returns the directories of a run on all disks.
func (w *simulation) dirs(id string) (all []*simDir) {
	for _, c := range w.computers {
		for _, d := range c.disk.dirs {
			if d.orders.ID == id && !slices.Contains(all, d) {
				all = append(all, d)
			}
		}
	}
	return all
}

// finds reports whether the seeds of a running node lead to another.
func (w *simulation) finds(d, other *simDir) bool {
	byService := w.bug != onlyOldAddresses && slices.Contains(d.orders.Seeds, other.on.set+":"+access.GossipPort)
	return byService || slices.Contains(d.orders.Seeds, other.on.addr)
}

// runNodes lets a second pass on the machines.
func (w *simulation) runNodes() {
	for _, c := range w.computers {
		for _, d := range c.disk.dirs {
			if c.set != "" && !c.off { // a pod needs no client to start its node
				d.start(c)
			}
			if d.on == c && !w.chance(5) {
				w.runNode(d)
			}
		}
	}
}

func (w *simulation) runNode(d *simDir) {
	var searchers []*simDir // the other nodes of a search that this one reaches
	for _, peer := range w.dirs(d.orders.ID) {
		switch {
		case peer == d || peer.on == nil || !peer.hasData || peer.on.cut || d.on.cut:
		case !w.finds(d, peer) && !w.finds(peer, d):
			w.check(d.on.set == "" || !d.hasData, "the pods %s and %s each train alone", d.on.name, peer.on.name)
		case d.orders.Kind != "":
			searchers = append(searchers, peer)
		case d.orders.Stop:
			peer.leave(host.Stopped)
		default:
			d.hasData, d.step = true, d.step.merged(peer.step)
		}
	}
	switch {
	case d.orders.Hold:
		d.leave("")
	case d.orders.Stop:
		d.leave(host.Stopped)
	case d.on.disk.full:
		d.leave(host.Failed)
	case !d.hasData:
	case d.orders.Kind != "":
		d.search(searchers)
	case d.step[0] == simSteps:
		d.leave(host.Finished)
	default:
		d.advance(0)
	}
}

// advance computes a step of a run or a trial.
func (d *simDir) advance(i int) {
	if d.step[i]++; d.step[i]%10 == 0 {
		d.saved[i] = d.step[i]
	}
}

// search computes a step of the lowest trial that no peer trains. Checkpoints stay where they were written.
func (d *simDir) search(peers []*simDir) {
	for _, peer := range peers {
		d.step = d.step.merged(peer.step.results())
	}
	d.saved = d.saved.merged(d.step.results())
	if d.step.results() == simGoal(d.orders.Kind).results() {
		d.endSearch(peers)
		return
	}
	for trial := 1; trial <= simTrials && (d.trial == 0 || d.step[d.trial-1] == simTrialSteps); trial++ {
		d.trial = 0
		if !slices.ContainsFunc(peers, func(peer *simDir) bool { return peer.trial == trial }) {
			d.trial = trial
		}
	}
	if d.trial == 0 || d.step[d.trial-1] == simTrialSteps {
		return
	}
	d.advance(d.trial - 1)
	if d.trial-1 == simBestTrial && d.step[simBestTrial] == simTrialSteps {
		d.step[simModel], d.saved[simModel] = 1, 1
	}
}

// endSearch trains the best trial again unless a node has its model, and ends the nodes.
func (d *simDir) endSearch(peers []*simDir) {
	if !slices.ContainsFunc(peers, func(peer *simDir) bool { return peer.step[simModel] > 0 }) {
		d.step[simModel] = 1
	}
	for _, node := range append(peers, d) {
		node.step = node.step.merged(d.step.results())
		node.leave(host.Finished)
	}
}

// harm injects a fault into the machines, or ends a fault.
func (w *simulation) harm() {
	if len(w.computers) == 0 {
		return
	}
	c := w.computers[w.rand.IntN(len(w.computers))]
	switch w.rand.IntN(8) {
	case 0:
		w.note("%s is turned off", c.name)
		c.crash()
		c.off = true
	case 1:
		w.note("%s reboots", c.name)
		c.crash()
	case 2:
		w.move(c)
	case 3:
		w.note("the disk of %s is full", c.name)
		c.disk.full = true
	case 4:
		w.note("%s is cut off", c.name)
		c.cut = true
	default:
		w.note("%s is repaired", c.name)
		c.off, c.cut, c.disk.full = false, false, false
	}
}

// move gives a host a new name and address, with or without a reboot. It replaces all pods of a StatefulSet.
func (w *simulation) move(c *simComputer) {
	if c.set == "" {
		old := c.name
		c.name, c.addr = w.unique("host"), w.unique("addr")
		if c.boot++; w.chance(2) {
			c.crash()
		}
		w.note("%s is now %s", old, c.name)
		return
	}
	w.note("the pods of %s are replaced", c.set)
	for _, pod := range w.computers {
		if pod.set == c.set {
			pod.crash()
			pod.addr = w.unique("addr")
		}
	}
}
