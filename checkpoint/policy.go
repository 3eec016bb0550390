package checkpoint

import (
	"fmt"
	"slices"
)

// Policy decides when a checkpoint is written, by which ranks, and which checkpoints are removed. It is stateless, so all nodes make
// the same decisions.
type Policy struct {
	EverySteps uint64 // optimizer steps between checkpoints; 0 saves only at the end
	Keep       int    // number of newest checkpoints to keep; 0 keeps all
	Replicas   int    // number of members that write, each to its own directory; at least 1
}

// Validate returns an error that names the invalid field and the values allowed.
func (p Policy) Validate() error {
	if p.Keep < 0 {
		return fmt.Errorf("checkpoint: keep is %d; it must be 0 (all) or more", p.Keep)
	}
	if p.Replicas < 1 {
		return fmt.Errorf("checkpoint: replicas is %d; it must be 1 or more", p.Replicas)
	}
	return nil
}

// Moment describes the latest state change.
type Moment struct {
	Step     uint64 // optimizer steps so far
	Update   bool   // the change was an optimizer step and not, for example, an evaluation
	Finished bool   // the run is finished
	Stopping bool   // the run is being stopped deliberately
}

// Due returns the reason to save the state now, for the log, or "" if there is none. An evaluation that follows a checkpointed step
// does not save the same weights again.
func (p Policy) Due(m Moment) (why string) {
	switch {
	case m.Finished:
		return "the run is finished"
	case m.Stopping:
		return "the run stops here"
	case m.Update && p.EverySteps > 0 && m.Step > 0 && m.Step%p.EverySteps == 0:
		return fmt.Sprintf("every %d steps", p.EverySteps)
	}
	return ""
}

// Writes reports whether a rank writes checkpoints.
func (p Policy) Writes(rank int) bool { return rank >= 0 && rank < p.Replicas }

// Victims returns the versions to remove after version saved has been written: all but the Keep newest up to saved. Later versions are
// neither counted nor removed, since they belong to a process that is ahead, or are corrupt. The version just written is therefore
// always kept. So is version 0; see Store.KeepStart.
func (p Policy) Victims(versions []uint64, saved uint64) []uint64 {
	if p.Keep <= 0 {
		return nil
	}
	older := slices.DeleteFunc(slices.Clone(versions), func(v uint64) bool { return v > saved || v == 0 })
	slices.Sort(older)
	older = slices.Compact(older)
	return older[:max(0, len(older)-p.Keep)]
}
