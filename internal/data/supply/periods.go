package supply

import "cmp"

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
	return cmp.Or(cmp.Compare(n.Revision, other.Revision), cmp.Compare(n.Rows, other.Rows), cmp.Compare(n.First, other.First))
}

// CompareStarts orders the nights of one job by the state from which they start.
func (n Night) CompareStarts(other Night) int {
	return cmp.Or(cmp.Compare(n.Revision, other.Revision), cmp.Compare(n.First, other.First))
}
