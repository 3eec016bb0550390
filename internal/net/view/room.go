package view

import (
	"fmt"
	"slices"
)

// In a job with exchanges, a node holds all microbatches of its share at once. One that has no memory for a whole batch
// announces how many it can hold, and a view is proposed only if its members can hold all of them together.

// roomOf returns how many of the microbatches of a batch some members can hold together.
func (l *local) roomOf(members []Member) (room int) {
	for _, m := range members {
		if m.Room == 0 {
			return l.cfg.Batch
		}
		room = int(min(int64(room)+int64(m.Room), int64(l.cfg.Batch)))
	}
	return room
}

func (l *local) canHoldBatch(members []Member) bool { return l.roomOf(members) == l.cfg.Batch }

// lacksRoom reports whether the nodes that could be in the next view cannot hold a batch.
func (ps *peers) lacksRoom() bool { return ps.self.Room > 0 && !ps.canHoldBatch(ps.candidates()) }

// LacksRoom reports whether this node is in no view, and the available nodes have too little memory for one.
func (m *Machine) LacksRoom() bool { return m.phase == idle && !m.final && m.peers.lacksRoom() }

// awaitRoom calls the nodes on standby, and returns what the coordinator waits for.
func (c *coordinator) awaitRoom() string {
	if c.since(c.calledForRoom) >= c.cfg.PingAfter {
		c.calledForRoom = c.now
		call := &Call{Reason: "the other nodes have too little memory for a batch", AtOnce: true}
		for _, f := range c.peers.marked(reserve) {
			c.send(f.Node(), f.Addr, Msg{Call: call})
		}
	}
	const text = "more nodes: %s, with memory for %d of the %d microbatches of a batch; " +
		"add nodes, or start a run with a smaller batch"
	return fmt.Sprintf(text, c.present(), c.roomOf(c.peers.candidates()), c.cfg.Batch)
}

// Rooms returns how many of the microbatches of a batch each rank can hold, or nil if each can hold all.
func (v *View) Rooms(batch int) (rooms []int) {
	if !slices.ContainsFunc(v.Members, func(m Member) bool { return m.Room > 0 }) {
		return nil
	}
	for _, m := range v.Members {
		if m.Room == 0 || int64(m.Room) > int64(batch) {
			rooms = append(rooms, batch)
		} else {
			rooms = append(rooms, int(m.Room))
		}
	}
	return rooms
}
