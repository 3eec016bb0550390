// Package joining decides which run a machine with dlnode join trains. It trains the run at the address that it was
// given. Only while no node answers there does it resume its last run. The package has no I/O, so the simulator tests
// it.
package joining

// A Run is what a machine knows of its last run, or of the run at its address.
type Run struct {
	Fingerprint [32]byte
	Over        bool // the run is finished, or has failed
	Stopped     bool // by dlnode stop
}

// A Choice is what a machine does next.
type Choice int

// The choices.
const (
	Wait   Choice = iota // ask the address again
	Join                 // train the run at the address
	Resume               // train the last run, with the other nodes that were in it
)

// Choose decides what an idle machine does next. last is its last run, or nil if it has never trained. there is the run
// at its address, or nil if no node answers. While no node answers, a stopped run is resumed only if resumeStopped is
// set.
func Choose(last, there *Run, resumeStopped bool) Choice {
	switch {
	case there == nil && last != nil && !last.Over && (!last.Stopped || resumeStopped):
		return Resume
	case there == nil, last != nil && last.Over && there.Over && there.Fingerprint == last.Fingerprint:
		return Wait
	}
	return Join
}

// Leaves reports whether a machine leaves its current run for the run at its address. there is nil if no node answers.
func Leaves(current [32]byte, there *Run) bool { return there != nil && there.Fingerprint != current }
