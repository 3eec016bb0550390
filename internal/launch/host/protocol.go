// Package host is the part of "dlnode train --hosts" and "--kubernetes" that runs on each machine. Its processes share
// only a [Dir]:
//
//	client ◄─ pipe ─► Serve ─► orders.json ─► Keep: runs a node ◄─ Guard: restarts it on a host
//	                    ▲                       │
//	                    └── state.json, lines.jsonl, socket
//
// [Serve] lives as long as the client's connection. [Keep] outlives it, and so does the run. Every node is a joined
// node: it has only an invitation, and copies the rest from other nodes. The client *seeds* the first machine: it sends
// the files that a node would have after such a copy.
//
// The disk may fill at any time. The socket then takes the place of the files. If the disk rejects the node's last
// checkpoint or its report, the keeper *lingers*: it offers them from its memory until the disk takes them, or until
// the client removes the run.
package host

import (
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/launch/steer"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/agent"
	"github.com/dlnode/dlnode/internal/node/outbox"
	"github.com/dlnode/dlnode/train"
	"github.com/dlnode/dlnode/train/report"
)

// Greeting begins the first line that Serve writes. The rest of the line is a [Hello] as JSON. Earlier lines are output
// of the login shell.
const Greeting = "dlnode-host "

// Protocol combines the version of the messages in this file with the numerics version. It must be the same on both
// ends when a run begins. Pods keep their program, so later clients must understand all versions of the messages.
var Protocol = fmt.Sprint("2.", train.Numerics)

// Silence is the time after which a connection counts as lost, and a node as silent.
const Silence = 15 * time.Second

// Hello describes the program on a machine.
type Hello struct {
	Protocol, Release string

	Instance string // as in steer.View
	Mortal   bool   // likewise
}

// FirstVersion reports whether the program speaks version 1 of the messages, which has only CallPoll, CallSeed,
// CallStatus, CallFile and CallRemoveV1.
func (h Hello) FirstVersion() bool { return strings.HasPrefix(h.Protocol, "1.") }

// IsUnderstood reports whether this release knows the program's version of the messages.
func (h Hello) IsUnderstood() bool { return h.FirstVersion() || strings.HasPrefix(h.Protocol, "2.") }

// The calls that Serve answers. It also serves [pull.Checkpoints]. The Dir of a request is a [DirName] on a host, and ""
// in a pod, which has only one run.
const (
	CallPoll     = "poll"      // Poll → Report
	CallSeed     = "seed"      // Seed; the machine calls back for pull.Start, pull.Checkpoints and pull.Data
	CallStatus   = "status"    // → report.Status, or null if no node answers
	CallList     = "list"      // → []Entry
	CallProbe    = "probe"     // parts.Probe → why the machine cannot read the bucket, or ""
	CallTakeOver = "take-over" // TakeOver
	CallRemove   = "discard"   // Removal → whether the Dir is gone
	CallRemoveV1 = "remove"    // Orders.ID
	CallFile     = "file/"     // followed by a path in the node's run directory: see AnswerFile
	sumSuffix    = "?sum"      // follows the name of a file; → the SHA-256 of the file's first Offset bytes
)

// DirName returns the name of a node's Dir on a host. Several hosts may share the parent directory.
func DirName(id, node string) string { return id + "-" + node }

// A Label says whose run a directory or a Kubernetes object belongs to. Runs of early releases have the zero Label.
type Label struct {
	Owner   string    `json:"Owner"` // USER@COMPUTER, or the user of Kubernetes
	Name    string    `json:"Name"`  // of the run directory on the owner's computer
	Started time.Time `json:"Started"`
}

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

	Kind     string          `json:"Kind,omitempty"`     // a key of kinds
	Spec     json.RawMessage `json:"Spec,omitempty"`     // defined by the kind
	Examples bool            `json:"Examples,omitempty"` // the node records example predictions for the live page
	Table    string          `json:"Table,omitempty"`    // s3://BUCKET/PREFIX of data that the machine reads itself

	// With these fields, a client that has lost its record can adopt the run.
	Label       Label             `json:"Label,omitzero"`
	Machines    map[string]string `json:"Machines,omitempty"`    // the name of each machine that may have files, by node
	Released    []string          `json:"Released,omitempty"`    // the nodes of those that the run no longer needs
	Checkpoints string            `json:"Checkpoints,omitempty"` // where the client stores them

	Hold    bool `json:"Hold"`              // no node runs, for example because the machine is being seeded
	Stop    bool `json:"Stop"`              // the whole run stops at a checkpoint; only a greater Resumes cancels the stop
	Resumes int  `json:"Resumes,omitempty"` // how often the run was resumed on its machines after a stop
}

// A Phase is the stage that a node has reached.
type Phase = steer.Phase

// The phases.
const (
	Running  = steer.Running
	Scoring  = steer.Scoring
	Finished = steer.Finished
	Stopped  = steer.Stopped
	Failed   = steer.Failed
)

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

	Heard      time.Time `json:"Heard,omitzero"`      // the node's latest sign of life; zero for earlier releases
	Progressed time.Time `json:"Progressed,omitzero"` // when it reported Progress
	Unsaved    *Saved    `json:"Unsaved,omitempty"`   // the checkpoint that is only in the keeper's memory
	Lost       string    `json:"Lost,omitempty"`      // which work the node could neither save nor keep, and why
	Waits      string    `json:"Waits,omitempty"`     // why a trial cannot end: it waits for disk space

	// PullsFeed is true if the node gets a feed through Poll.HasFeed. The node of an earlier release does not.
	PullsFeed bool `json:"PullsFeed,omitempty"`
}

// Resumable reports whether a greater Orders.Resumes starts the node again. A finished node may have to compute results
// that were lost with another machine.
func (s State) Resumable() bool { return s.Phase == Stopped || s.Phase == Finished }

// Poll is the request for a Report.
type Poll struct {
	ID     string  // as in Orders
	Orders *Orders // nil if they are unchanged
	Offset int64   // byte offset in lines.jsonl from which Report.Lines are wanted

	HasFeed bool `json:",omitempty"` // the client answers pull.Feed
}

// Report describes a machine.
type Report struct {
	State
	Saved
	Absent   bool     // the directory has no orders; only Siblings and a failure are reported
	Active   bool     // a process uses the directory, and may change its results
	Silent   bool     // its running node has given no sign of life for a while
	Stuck    string   // as in steer.View
	Resumes  int      // as in its orders
	Former   []string // as in steer.View
	Siblings []Sibling
	Seeded   bool     // it has the data and the initial state from the client
	Addrs    []string // addresses at which other nodes may reach its gossip
	Transfer Transfer // progress of the copy from the client
	Lines    []byte   // events and ends of epochs: a report.Line on each line

	Offers []outbox.Offer `json:",omitempty"` // the states of epochs with which its node waits for the client
}

// Saved describes the results that can be fetched from a machine.
type Saved struct {
	Newest uint64          // grows with the results, as the state version of the newest checkpoint does; 0 without results
	Step   uint64          // of that checkpoint
	Detail json.RawMessage `json:",omitempty"` // defined by the kind
}

// A Sibling is the directory of another node of the run on the same disk.
type Sibling struct {
	Node   string
	Active bool // as in Report
	Saved
}

// An Entry describes a directory of any run.
type Entry struct {
	Orders Orders
	Phase  Phase
	Active bool // as in Report
	Saved
}

// TakeOver is the request to make the directory of the node From the Dir of the request.
type TakeOver struct{ ID, From string }

// Removal is the request to end a node and to delete its directory.
type Removal struct {
	ID   string
	UpTo uint64 // the directory stays if its Saved.Newest is greater
}

// Everything is the Removal.UpTo that discards all results.
const Everything uint64 = math.MaxUint64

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
