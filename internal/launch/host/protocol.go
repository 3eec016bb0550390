// Package host is the part of "dlnode train --hosts" and "--kubernetes" that runs on each machine. It consists of two processes, which
// share only a [Dir]:
//
//	client ◄─ pipe ─► Serve ─► orders.json ─► Keep: runs a node
//	                    ▲                       │
//	                    └── state.json, lines.jsonl
//
// [Serve] lives as long as the client's connection. [Keep] outlives it, and so does the run. Every node is a joined
// node: it has only an invitation, and copies the rest from other nodes. The client *seeds* the first machine: it sends
// the files that a node would have after such a copy.
package host

import (
	"fmt"
	"time"

	"github.com/dlnode/dlnode/cluster/view"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Greeting begins the first line that Serve writes. The rest of the line is a [Hello] as JSON. Earlier lines are output
// of the login shell.
const Greeting = "dlnode-host "

// Protocol must be the same on both ends. It combines the version of the messages in this file with the numerics
// version.
var Protocol = fmt.Sprint("1.", train.Numerics)

// Silence is the time after which a connection counts as lost.
const Silence = 15 * time.Second

// Hello describes the program on a machine.
type Hello struct {
	Protocol, Release string
}

// The calls that Serve answers. It also serves [pull.Checkpoints].
const (
	CallPoll   = "poll"   // Poll → Report
	CallSeed   = "seed"   // Seed; the machine calls back for pull.Start, pull.Checkpoints and pull.Data
	CallStatus = "status" // → report.Status, or null if no node answers
	CallRemove = "remove" // Orders.ID; ends the node, and deletes the Dir
	CallFile   = "file/"  // followed by the name of a file in the node's run directory, as in pull.ReadPart
)

// Orders say what a machine has to do. Later releases must read orders.json, so the JSON names are fixed.
type Orders struct {
	ID         string           `json:"ID"`      // identifies the run on its machines
	Attempt    string           `json:"Attempt"` // differs for each command, so that a failed node is tried again
	Node       string           `json:"Node"`
	Secret     string           `json:"Secret"`
	Invitation agent.Invitation `json:"Invitation"`
	Seeds      []string         `json:"Seeds"`    // gossip addresses of the nodes
	KeepBase   bool             `json:"KeepBase"` // the initial weights are public, so they may stay for later runs
	Settings

	Hold bool `json:"Hold"` // no node runs, because the machine is being seeded
	Stop bool `json:"Stop"` // the whole run stops at a checkpoint
}

// Settings are the flags of dlnode train that apply to each node.
type Settings struct {
	Bind         string        `json:"Bind"` // not yet resolved; by default, a free port on all interfaces
	GRPC         string        `json:"GRPC"` // likewise
	Threads      int           `json:"Threads"`
	WaitForState time.Duration `json:"WaitForState"`
}

// A Phase is the stage that a node has reached.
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

// State is what Keep knows of its node. Later releases must read state.json, so the JSON names are fixed.
type State struct {
	Phase    Phase            `json:"Phase"`
	Attempt  string           `json:"Attempt"`          // Orders.Attempt when the node started
	Found    bool             `json:"Found"`            // the node has reached another node that has the run
	Ready    *report.Ready    `json:"Ready"`            // nil until it has the data and the weights
	Holds    bool             `json:"Holds"`            // it could continue the run alone
	Progress *report.Progress `json:"Progress"`         // the latest progress report
	Scored   string           `json:"Scored,omitempty"` // the progress of the final scores, once they take a while
	Result   *report.Result   `json:"Result"`
	Error    string           `json:"Error"`
	Fatal    bool             `json:"Fatal"`  // the whole run has failed, not only this machine
	Memory   view.Memory      `json:"Memory"` // passed to the node's next process
}

// Poll is the request for a Report.
type Poll struct {
	ID     string  // as in Orders
	Orders *Orders // nil if they are unchanged
	Offset int64   // byte offset in lines.jsonl from which Report.Lines are wanted
}

// Report describes a machine.
type Report struct {
	State
	Seeded   bool     // it has the data and the initial state from the client
	Newest   uint64   // state version of its newest checkpoint
	Addrs    []string // addresses at which other nodes may reach its gossip
	Transfer Transfer // progress of the copy from the client
	Lines    []byte   // events and ends of epochs: a report.Line on each line
}

// Seed is the request to copy a run from the client.
type Seed struct {
	Orders  *Orders // with Hold set, so that no node runs during the copy
	Version uint64  // state version of the checkpoint to resume from; 0 if there is none
}

// Transfer is the progress of a copy. The field What is empty if nothing is being copied, and Total is 0 if the size is
// unknown.
type Transfer struct {
	What        string
	Done, Total int64
}

// Warning is the kind of the events that carry the warnings of a node's log.
const Warning = "warning"
