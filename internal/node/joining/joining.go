// Package joining decides which run a machine with dlnode join trains. That is the run at its address, and another one only while no node
// answers there. The package has no I/O, so the simulator tests it.
package joining

// A Run is what a machine knows of the run that it has trained last, or of the one at its address.
type Run struct {
	Fingerprint [32]byte
	Over        bool // it is finished, or has failed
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

// Choose is for a machine that does not train. last is nil if it has not before, and there is nil if no node answers at the address.
// A stopped run is resumed without that node only on request.
func Choose(last, there *Run, resumeStopped bool) Choice {
	switch {
	case there == nil && last != nil && !last.Over && (!last.Stopped || resumeStopped):
		return Resume
	case there == nil, last != nil && last.Over && there.Over && there.Fingerprint == last.Fingerprint:
		return Wait
	}
	return Join
}

// Leaves reports whether a machine leaves the run that it trains, given the one at its address, which may be nil.
func Leaves(current [32]byte, there *Run) bool { return there != nil && there.Fingerprint != current }
