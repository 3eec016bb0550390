package supply

import (
	"cmp"
	"context"
	"crypto/sha256"

	"github.com/dlnode/dlnode/internal/data/diag"
)

// Periods describes data that is learned in the order of time. Such data grows, so it is learned in several runs,
// called nights. Each night begins with the period that the night before it has ended in.
type Periods struct {
	Night
	All []Period // those that this night learns
}

// A Period is a range of the samples.
type Period struct {
	End      int    // the index of the sample after its last
	From, To string // its earliest and its latest time

	LastGroup string // the time at which its last group begins
}

// A Night says which of its data a run has. The zero value is that of data without periods.
type Night struct {
	First int `json:"first_period"` // the number of periods before those of the night
	Rows  int `json:"rows"`         // in all periods, up to the night's last

	// Revision grows when a night replaces one that has at least as many rows, as after rows were excluded.
	Revision int `json:"revision,omitempty"`
}

// Compare orders the nights of one job, such that the model of a later night replaces that of an earlier one.
func (n Night) Compare(other Night) int {
	return cmp.Or(cmp.Compare(n.Revision, other.Revision), cmp.Compare(n.Rows, other.Rows), n.CompareStarts(other))
}

// CompareStarts orders the nights of one job by the state from which they start.
func (n Night) CompareStarts(other Night) int {
	return cmp.Or(cmp.Compare(n.Revision, other.Revision), cmp.Compare(n.First, other.First))
}

// A Log is data with periods that has not been opened yet. It decides what the next night learns.
type Log interface {
	// Continue returns the night that follows some starts, which are sorted with the furthest first. latest is the
	// greatest of their nights.
	Continue(ctx context.Context, starts []Start, latest Night) (*NextNight, error)
	// Identify returns the fingerprint of the parts in a value of dataset.Env.Parts.
	Identify(bound []byte) ([sha256.Size]byte, error)
}

// A Start is a checkpoint of an earlier night. It has the state from before one of that night's periods.
type Start struct {
	Bound    []byte // as in dataset.Env.Parts
	Period   int    // the number of that period among those of all nights
	Finished bool   // it also has the state after that period, which was the night's last
}

// A NextNight is the result of [Log.Continue].
type NextNight struct {
	From    int    // the index of the Start that it begins from; -1 if it begins from scratch
	Resumes bool   // it is the night of that Start, since the data has the same parts
	AtEnd   bool   // it begins from the state after the Start's period, and not from the one before
	Bound   []byte // that of the Start, with other parts
	Notes   diag.Log
}
