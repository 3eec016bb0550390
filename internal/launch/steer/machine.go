package steer

// A Link is the state of the client's connection to a machine.
type Link int

// The states of a connection.
const (
	Untried Link = iota // the first attempt has not ended
	Pending             // the machine is expected to answer later, like a pod that is being scheduled
	Down                // the machine does not answer, so nothing is known about its files
	Gone                // the machine's files of the run are known not to exist, as after the deletion of a volume
	Up
)

// A Phase is the stage that a node has reached. Hosts store the values.
type Phase string

// The phases. A machine without a node has the empty phase.
const (
	Running  Phase = "running"
	Scoring  Phase = "scoring" // its final checkpoint is written
	Finished Phase = "finished"
	Stopped  Phase = "stopped"
	Failed   Phase = "failed"
)

// Ended reports whether the node has nothing more to do.
func (p Phase) Ended() bool { return p == Finished || p == Stopped || p == Failed }

// A Machine is what the client knows about a host or a pod.
type Machine struct {
	// These fields come from the client's record, which outlives the command.
	Name     string // as the user typed it
	Node     string // names the machine's node and its directory
	Unlisted bool   // the user's latest list of machines lacks the name
	Used     bool   // the machine may have files of the run
	Settled  bool   // its node was seen stopped, with no state that the client lacks

	Link    Link
	Trouble string // why Link is not Up
	View           // zero unless Link is Up
}

// A View is the latest report on a machine's current connection. It is never remembered, since a machine that the
// client does not see may continue to train.
type View struct {
	Instance string // equal for two names of one running machine; "" if unknown
	Obeys    Verb   // the last order that the machine received on this connection before it reported, or 0
	Mortal   bool   // a logout may end its node
	Denied   string // why it could not read the run's bucket when the connection began; "" if it could

	Absent   bool     // the machine has no directory for its node
	Own      Dir      // that directory
	Former   []string // the nodes that had the directory before a TakeOver
	Siblings []Dir    // the run's other directories on the machine's disk

	Phase       Phase
	Error       string // why the phase is Failed
	Fatal       bool   // the whole run has failed, not only this machine
	Stuck       string // why its running node does not follow orders, such as silence; "" if it does
	Seeded      bool   // it has the data and the initial state from a client
	Independent bool   // its running node could continue the run alone
	Seeking     bool   // its node is looking for a node that has the run
	Step        uint64 // that its node has reached in memory
}

// A Dir describes the directory of a node.
type Dir struct {
	Node   string
	Active bool   // a process uses the directory, so its state may advance
	Newest uint64 // the version of its newest state that can be fetched; 0 if it has none
	Step   uint64 // of that state
	Ahead  bool   // the client lacks that state
}

// Local describes the state that is safe on the client's disk.
type Local struct {
	Version uint64 // comparable with Dir.Newest; 0 if states have no order, as with Config.Spread
	Step    uint64
	Final   bool // the state is the result of the finished run, so no machine can have a later state
}
