// Package speedup is the cost model of a cluster. From measured times it predicts how long an update takes on any subset of the
// nodes. [Model.Choose] says which nodes should train, and [Model.Report] how much faster they are than the fastest one alone. A
// [Forecast] estimates the remaining time of the run.
//
// An update is a step, several pooled steps, or a round of local steps. On n nodes it takes
//
//	compute   the slowest node's time for its units of work, as package shard deals them; and Jitter, if n > 1
//	exchange  (n-1)/n of the slowest Link: each node of an all-reduce sends and receives that share of the vector
//	lockstep  (n-1)/n of Lockstep, if the microbatches of the job wait for each other at exchanges within their passes
//	update    the same on any number of nodes
//
// No subset is chosen whose caches hold less of the data than all nodes do. Waits for data grow as the nodes get fewer.
//
// A node computes faster alone than its share in a group suggests, especially if members share processors. So a close case is decided by a
// trial, and a change that turns out slower is reverted.
package speedup

import (
	"slices"

	"github.com/dlnode/dlnode/shard"
)

// Model holds what a cluster has measured. Times are seconds, and means over updates.
type Model struct {
	Job    Job
	Step   uint64     // of the run, at the end of the measurement
	Nodes  []Node     // at least one of them trains
	Units  int        // of work in an update: microbatches or virtual workers
	Costs  [][]uint16 // the costs of the units in some updates; nil if all units take the same time
	Steps  float64    // in an update
	Took   float64    // time of an update on the nodes that train now
	Wait   float64    // for data, in addition to Took
	Before float64    // Took plus Wait before nodes went on standby, if they just have; else 0
	Update float64    // from the end of the all-reduce to the next computation
	Jitter float64    // what waiting for the slowest node of each update adds to the slowest node's mean time

	// Lockstep is the time of the job's exchanges in a very large group, as a group has last measured it. It is mostly
	// latency, which a node on standby does not measure, and so no part of Node.Link.
	Lockstep float64
}

// Node is a node's speed and link.
type Node struct {
	Name       string
	Speed      shard.Speed // Wave in seconds
	Link       float64     // time of the exchange over its link, in a very large group; 0 if it trains alone
	Alone      float64     // time of an update when it last trained alone; 0 if it has not
	Without    float64     // Took plus Wait without it, if it was recently called back because that was slower; else 0
	Uncached   int         // units of an update that its cache has no room for
	Standby    bool        // it does not train now
	Ready      bool        // on standby: its measurements may put it to work
	JustRested bool        // on standby: it trained in the updates of Model.Before
}

// Job is what the model needs to know of a job.
type Job struct {
	Params     int  // elements of the vector that an update sums
	LocalSteps int  // of its sync section; 0 without one
	ExtraBits  int  // of its quantized gradients, beyond 4
	Rounds     bool // the job can have more than one local step without any other change
	IsPooled   bool // the units of an update are the batches of several steps
	Exchanges  int  // within the passes of a step: see step.Task.Exchanges
}

// Bytes that an all-reduce sends for each parameter, as sums and results together. Exact sums are packed to between 2.6 and 7.8.
const (
	exactBytes     = 6
	quantizedBytes = 1.34
	bytesPerBit    = 0.33 // for each of Job.ExtraBits
)

// LinkTime returns Node.Link for a link with the given rate in bytes per second.
func (j Job) LinkTime(rate float64) float64 {
	if j.LocalSteps > 0 {
		return (quantizedBytes + float64(bytesPerBit*float64(j.ExtraBits))) * float64(j.Params) / rate
	}
	return exactBytes * float64(j.Params) / rate
}

// LinkOf returns Node.Link of n > 1 nodes whose exchange takes that long.
func LinkOf(exchange float64, n int) float64 { return exchange * float64(n) / float64(n-1) }

// cost is the time of an update, by its parts.
type cost struct {
	compute, exchange, lockstep, update float64

	// uncached counts the units that no cache has room for. Reading them again and again outweighs any other time.
	uncached int
}

func (c cost) total() float64 { return c.compute + c.network() + c.update }

func (c cost) network() float64 { return c.exchange + c.lockstep }

// cost predicts an update on some nodes.
func (m *Model) cost(nodes []Node) cost {
	c := cost{compute: m.Makespan(nodes), update: m.Update, uncached: m.Units}
	for _, room := range roomOf(m.Units, nodes) {
		c.uncached = max(0, c.uncached-room)
	}
	switch n, first := float64(len(nodes)), nodes[0]; {
	case n > 1:
		c.compute += m.Jitter
		c.lockstep = m.Lockstep * (n - 1) / n
		for _, node := range nodes {
			c.exchange = max(c.exchange, node.Link*(n-1)/n)
		}
	case !first.Standby && first.Link > 0: // its speed was measured in a group
		share, _ := m.aloneShare()
		c.compute *= share
	}
	return c
}

// Alone predicts an update on Nodes[i] alone.
func (m *Model) Alone(i int) float64 { return m.cost(m.Nodes[i : i+1]).total() }

// aloneShare returns the ratio of a member's time per unit alone to that in a group, and whether a member has measured it. Alone, a node
// doesn't pack sums while it computes, return to cold caches after waiting, or share processors with other members.
func (m *Model) aloneShare() (share float64, measured bool) {
	for _, n := range m.Nodes {
		if n.Alone > 0 {
			return min(max(n.Alone-m.Update, 0)/n.takes(m.Units), 1), true
		}
	}
	return 0.85, false
}

// Makespan returns the time that some nodes need to compute an update.
func (m *Model) Makespan(nodes []Node) (t float64) {
	if m.Costs == nil {
		return makespan(m.Units, nodes)
	}
	for _, costs := range m.Costs {
		order, ranges := shard.Deal(costs, speedsOf(nodes), 0)
		longest, total := 0.0, 0.0
		for i, r := range ranges {
			load := 0.0
			for _, unit := range order[r.Lo:r.Hi] {
				load += float64(costs[unit])
			}
			longest, total = max(longest, load*nodes[i].takes(m.Units)), total+load
		}
		t += longest / total
	}
	return t / float64(len(m.Costs))
}

func speedsOf(nodes []Node) []shard.Speed {
	speeds := make([]shard.Speed, len(nodes))
	for i, n := range nodes {
		speeds[i] = n.Speed
	}
	return speeds
}

// roomOf returns for how many of some units each node's cache has room.
func roomOf(units int, nodes []Node) []int {
	room := make([]int, len(nodes))
	for i, n := range nodes {
		room[i] = max(0, units-n.Uncached)
	}
	return room
}

// makespan returns the time that the nodes need for the given number of equal units.
func makespan(units int, nodes []Node) (t float64) {
	for i, r := range shard.AssignWithin(units, speedsOf(nodes), roomOf(units, nodes), 0) {
		t = max(t, nodes[i].takes(r.Len()))
	}
	return t
}

// takes returns the node's time for the given number of units.
func (n Node) takes(units int) float64 { return n.Speed.Takes(units) }

// training returns the nodes that train now.
func (m *Model) training() []Node {
	return slices.DeleteFunc(slices.Clone(m.Nodes), func(n Node) bool { return n.Standby })
}
