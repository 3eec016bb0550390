package supply

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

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

	// Fresh is the range of its times that are new or have changed since the night before, as in a job. In a first
	// night, only the last period has such times. Bad scores stop a night only before a period that has them, and is
	// not accepted.
	Fresh    string
	Accepted bool

	EndsFirstNight bool // it is the last period of its night, and no night has finished before

	// Spans divides the fresh times of a night's last period, whose scores would hide a fault of only some of them.
	// It is nil for other periods, and for a period with a single time.
	Spans []Span
}

// A Span is a range of the samples of a period that has all those of some times.
type Span struct {
	Lo, Hi   int
	From, To string // its first and its last time, as in a job
}

// A Night says which of its data a run has. The zero value is that of data without periods.
type Night struct {
	First int `json:"first_period"` // the number of periods before those of the night
	Rows  int `json:"rows"`         // in all periods, up to the night's last

	// Revision grows when a night replaces one that has at least as many rows, or goes back before its start.
	Revision int `json:"revision,omitempty"`

	// Reached is the First that the night would have if it did not go back. It is lower on a node that has missed
	// nights, and 0 under numerics 11.
	Reached int `json:"reached,omitempty"`

	// MostRows is the greatest Rows of this night and those before it, and 0 under numerics 11. It orders the nights of
	// nodes that have trained apart, and so have counted different revisions.
	MostRows int `json:"most_rows,omitempty"`
}

// Compare orders the nights of one job, such that the model of a later night replaces that of an earlier one.
func (n Night) Compare(other Night) int {
	return cmp.Or(
		cmp.Compare(n.MostRows, other.MostRows),
		cmp.Compare(n.Revision, other.Revision),
		cmp.Compare(n.Rows, other.Rows),
		n.CompareStarts(other),
	)
}

// CompareStarts orders the nights of one job by how much their plans have known, and then by their initial states.
func (n Night) CompareStarts(other Night) int {
	return cmp.Or(
		cmp.Compare(n.Reached, other.Reached),
		cmp.Compare(n.Revision, other.Revision),
		cmp.Compare(n.First, other.First),
	)
}

// A Log is data with periods that has not been opened yet. It decides what the next night learns.
type Log interface {
	// Continue returns the night that follows some others.
	Continue(ctx context.Context, past Past) (*NextNight, error)
	// Identify returns the fingerprint of the parts in a value of dataset.Env.Parts.
	Identify(bound []byte) ([sha256.Size]byte, error)
}

// Errors of [Log.Continue].
var (
	ErrNeedsFork = errors.New("the run keeps the rules of an earlier release, which do not allow that")
	ErrOtherLog  = errors.New("the table is not the one that the run has learned") // only for a fork
)

// A MissingStartError reports that a night has to go back to a kept night whose checkpoint is not among the starts.
type MissingStartError struct {
	Period  int   // as in Start
	Later   int   // the number of kept nights after the missing one
	Reached int   // of the night that cannot begin
	Latest  Night // as in Past
}

func (e *MissingStartError) Error() string {
	const text = "the rows from period %d on must be learned again, but the checkpoint of the night that ended there " +
		"is missing or corrupt (restore it, or start a node that has it; to do without it, set checkpoint.keep " +
		"to %d for one night)"
	return fmt.Sprintf(text, e.Period+1, max(1, e.Later))
}

// Allows reports whether the night of another node can take the place of the one that cannot begin.
func (e *MissingStartError) Allows(other Night) bool {
	return other.Reached >= e.Reached && other.Compare(e.Latest) > 0
}

// Past describes the earlier nights of a job.
type Past struct {
	Starts []Start // the furthest first
	Latest Night   // the greatest of their nights
	Keep   int     // the number of finished nights that the job keeps; 0 is all
	IsFork bool    // the starts are those of another run
}

// A Start is a checkpoint of an earlier night. It has the state from before one of that night's periods.
type Start struct {
	Bound    []byte // as in dataset.Env.Parts
	Period   int    // the number of that period among those of all nights
	Finished bool   // it also has the state after that period, which was the night's last

	IsInitial bool     // it is the initial state of its night
	Digests   []uint64 // of the groups that its night has read, or 0
}

// A NextNight is the result of [Log.Continue].
type NextNight struct {
	From    int    // the index of the Start that it begins from; -1 if it begins from scratch
	Resumes bool   // it is the night of that Start, since the data has the same parts
	AtEnd   bool   // it begins from the state after the Start's period, and not from the one before
	Bound   []byte // that of the Start, with other parts
	Notes   diag.Log
}
