package view

import "time"

// Effect is an action that a Machine asks its driver to perform. Effects have no return value; their outcomes arrive as later events.
type Effect interface{ effect() }

// The effects.
type (
	// Send delivers Msg to a node, at most once. Call Undelivered if it is known to have failed.
	Send struct {
		To   Node
		Addr string
		Msg  Msg
	}
	// Ping checks whether a node is alive. Call Ponged or PingFailed.
	Ping struct {
		To      Node
		Addr    string
		Timeout time.Duration
		Sent    time.Time // by the machine's own clock
	}
	// Boundary asks training to end the running group after the current step.
	Boundary struct{ Reason string }
	// Halt ends the running group at once: one of its members is lost.
	Halt struct{ Cause Cause }
	// Install opens a group. A node that does not have the state of Start copies it from a donor first.
	Install struct {
		View  *View
		Rank  int
		Start Start
	}
	// Announce replaces this node's fact in gossip.
	Announce struct{ Fact Fact }
	// Stranger reports a live node that is training a different run, once per process. If Senior is set, it is this node
	// that may be in the wrong cluster, and it proposes no view before Machine.Ignore.
	Stranger struct {
		Fact   Fact
		Senior bool
	}
	// Expelled ends this process: it was proved to be at fault.
	Expelled struct {
		Reason string // the evidence
		Final  bool   // the node may not rejoin
	}
	// Fail ends the run with an error on this node.
	Fail struct{ Err error }
	// Note is for the log and the journal.
	Note struct {
		Kind string // refused, waiting, unreachable, link, expelled, fault, standby, standby lost, recompute
		Node Node
		Text string
	}
)

func (Send) effect()     {}
func (Ping) effect()     {}
func (Boundary) effect() {}
func (Halt) effect()     {}
func (Install) effect()  {}
func (Announce) effect() {}
func (Stranger) effect() {}
func (Expelled) effect() {}
func (Fail) effect()     {}
func (Note) effect()     {}

// Cause is why a group ended.
type Cause struct {
	Blame  Node   // the member that was lost, zero if none was
	By     Node   // the member that noticed
	Reason string // "stream reset after 3 ms"
	Fatal  bool   // the run ends for that reason, on every node
}

// Pong is a node's response to a ping. It is sent by a goroutine that training cannot block.
type Pong struct {
	Fact        Fact
	Running     Name // the running view, zero if none
	Generation  uint64
	Coordinator Node     // as the answering node sees it
	Beat        uint64   // grows with each operation of the model, sample read and frame sent, and while the node waits for others
	Doing       string   `json:",omitempty"` // what the node is doing, if that may take long
	Sent        []uint64 // by rank: frames for it given to the transport in the running group
	Named       bool     // it has found no other node with its name

	// Delayed is the next state version if its computation waits for a read that has failed, and otherwise 0. The read
	// may be that of another member.
	Delayed uint64 `json:",omitempty"`
}
