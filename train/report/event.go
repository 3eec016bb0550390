package report

import "time"

// Event is something that happened in a run, such as a node failure or a checkpoint. Events appear in a node's log, status and journal.
type Event struct {
	Time       time.Time `json:"time"`           // when the node reported it
	Kind       string    `json:"kind"`           // such as "lost" or "checkpoint"; docs/reference/metrics.md lists all kinds
	Generation uint64    `json:"generation"`     // number of the view in which it happened; 0 outside a view
	Step       uint64    `json:"step"`           // number of completed steps
	Node       string    `json:"node,omitempty"` // the node that it concerns; several names are separated by ", "
	Text       string    `json:"text"`           // human-readable description; the wording can change between releases
	Millis     float64   `json:"ms,omitempty"`   // duration in milliseconds, if it has one
	View       string    `json:"view,omitempty"` // first 8 bytes of the current view's name, in hex; "" between views
	Run        string    `json:"run,omitempty"`  // fingerprint of the earlier run that this one continues or replaces, in hex

	// Level is LevelInfo or LevelWarn. Only "dlnode train --events" and "dlnode launch --events" set it.
	Level string `json:"level,omitempty"`
}

// The values of [Event.Level].
const (
	LevelInfo = "info"
	LevelWarn = "warn"
)

// EventKind returns e.Kind as a typed value, for comparison with the constants.
func (e Event) EventKind() EventKind { return EventKind(e.Kind) }

// EventKind is the kind of an [Event]. The values are stable; later releases can add more.
type EventKind string

// Events that start a view, the group of nodes that train together.
const (
	EventView   EventKind = "view"   // the first view, or one that no failure, departure or join has caused
	EventLost   EventKind = "lost"   // a node failed or was expelled
	EventLeft   EventKind = "left"   // a node left gracefully
	EventJoined EventKind = "joined" // a node joined, and has copied the state
	EventLink   EventKind = "link"   // the connection between two live nodes broke
)

// Other membership events.
const (
	EventWaiting      EventKind = "waiting"     // training is paused, for example until there are min_nodes nodes
	EventPace         EventKind = "pace"        // the microbatches were rebalanced by node speed
	EventStandby      EventKind = "standby"     // a node enters or leaves standby
	EventViewRejected EventKind = "refused"     // a node rejected a proposed view, which is a normal part of the protocol
	EventUnreachable  EventKind = "unreachable" // no node answers at the join addresses, or none has the dataset
	EventIncompatible EventKind = "stranger"    // a node with a different job, dataset or program was found
	EventLeftOut      EventKind = "left out"    // this node waits outside, since its link would hold up the members
	EventRecompute    EventKind = "recompute"   // a later state is not available, so steps are computed again
	EventSafe         EventKind = "safe"        // this machine may be turned off; Node has the data and the state
	EventNeeded       EventKind = "needed"      // the run depends on this machine again, or this node leaves although no other has its state
	EventStuck        EventKind = "stuck"       // the node makes no progress

	EventStandbyLost EventKind = "standby lost" // a node on standby failed, which does not interrupt training
)

// Events of a node that copies state or data from other nodes.
const (
	EventCopied      EventKind = "copied"    // a joining node has copied the state
	EventCaughtUp    EventKind = "caught up" // it has also applied all steps since that state
	EventCopyFailed  EventKind = "copy"      // copying failed or was interrupted
	EventCopyInvalid EventKind = "unfit"     // the copy failed verification; the node copies again
	EventStandbySync EventKind = "recent"    // a standby node has copied a newer state
	EventData        EventKind = "data"      // a node that has the dataset was found
)

// Training events.
const (
	EventBase        EventKind = "base"       // the initial weights of a fine-tuning were validated
	EventEpoch       EventKind = "epoch"      // an epoch ended
	EventEarlyStop   EventKind = "early stop" // early stopping ended training
	EventFinished    EventKind = "finished"   // the run is finished, and the node stays up to serve the final state
	EventStopped     EventKind = "stopped"    // "dlnode stop" has stopped the run; Step is that of this node's newest checkpoint
	EventSkipped     EventKind = "skipped"    // an update was skipped because its gradient was not finite
	EventNoise       EventKind = "noise"      // the gain of batch.pooled was forecast from the noise of the gradients
	EventNonfinite   EventKind = "nonfinite"  // a result was NaN or infinite; the step is retried
	EventSumMismatch EventKind = "sums"       // the all-reduce failed its integrity check; the step is retried
	EventFault       EventKind = "fault"      // a node was found to compute incorrect results
	EventExpelled    EventKind = "expelled"   // the other nodes continue without this one
	EventRollback    EventKind = "recall"     // the nodes rolled back to an earlier step because a gradient was incorrect
)

// EventDevice says on which GPU a node trains or why on none, that its kernels are being compiled, that the
// all-reduce leaves it idle, or that one of the machine's GPUs has failed.
const EventDevice EventKind = "device"

// EventDropped takes the place of lines of "dlnode run --events" that were dropped, since nobody read them.
const EventDropped EventKind = "dropped"

// EventMessage is any other text that "dlnode train" or "dlnode launch" would show to a person without --events.
const EventMessage EventKind = "message"

// Checkpoint events.
const (
	EventCheckpoint       EventKind = "checkpoint"        // a checkpoint was written; Text is its path
	EventCheckpointFailed EventKind = "checkpoint failed" // a checkpoint could not be written; training continues
	EventCheckpointPause  EventKind = "checkpoint pause"  // training waited while a large state was written; Millis is the duration
	EventCorrupt          EventKind = "damaged"           // a corrupt checkpoint was skipped
	EventResume           EventKind = "resume"            // the node resumes from a checkpoint
	EventFork             EventKind = "fork"              // the node abandons its run and joins a fork that the other nodes train
	EventBucket           EventKind = "bucket"            // uploading checkpoints to object storage failed or works again, or it has this job on other data
)
