package journal

import (
	"slices"

	"github.com/dlnode/dlnode/train/report"
)

var (
	openings = []report.EventKind{report.EventLost, report.EventLeft, report.EventJoined, report.EventLink, report.EventView}
	shared   = append([]report.EventKind{
		report.EventPace, report.EventNonfinite, report.EventSumMismatch, report.EventSkipped, report.EventEarlyStop, report.EventWaiting,
		report.EventFault, report.EventRollback, report.EventData, report.EventViewRejected, report.EventStandby, report.EventBase,
		report.EventStandbyLost,
	}, openings...)
	routine  = []report.EventKind{report.EventViewRejected, report.EventEpoch, report.EventPace, report.EventStandbySync, report.EventCheckpointPause}
	warnings = []report.EventKind{
		report.EventCorrupt, report.EventUnreachable, report.EventRecompute, report.EventNeeded,
		report.EventCheckpointFailed, report.EventLeftOut,
	}
)

// Opening reports whether an event of this kind, about this node, starts a generation. It is vague if it doesn't name the cause.
func Opening(kind report.EventKind, node string) (opening, vague bool) {
	return slices.Contains(openings, kind), kind == report.EventView || isFailure(kind) && (node == "" || node == "the ring")
}

func isFailure(kind report.EventKind) bool {
	return kind == report.EventLost || kind == report.EventLink
}

// Shared reports whether all nodes report the same event of this kind, so that a merged list needs it only once.
func Shared(kind report.EventKind) bool { return slices.Contains(shared, kind) }

// Routine reports whether events of this kind are too frequent for a summary of a run.
func Routine(kind report.EventKind) bool { return slices.Contains(routine, kind) }

// Warns reports whether a node logs events of this kind as warnings.
func Warns(kind report.EventKind) bool { return slices.Contains(warnings, kind) }

// EventKind returns the kind of an event record, and "" for any other record.
func (r *Record) EventKind() report.EventKind {
	if r.T != "event" {
		return ""
	}
	return report.EventKind(r.Kind)
}
