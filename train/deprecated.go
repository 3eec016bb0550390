package train

import (
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/fault"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/journal"
	"github.com/dlnode/dlnode/internal/node/replica"
)

// Names of the first release that programs do not need. They stay so that programs that use them still compile.

type (
	// Deprecated: Drill is for dlnode's own benchmarks.
	Drill = step.Drill
	// Deprecated: Each is for dlnode's own use.
	Each = step.ParallelFor
	// Deprecated: Flip is for dlnode's own tests.
	Flip = fault.Flip
	// Deprecated: Identity is for dlnode's own use.
	Identity = step.Identity
	// Deprecated: Kind is for dlnode's own use.
	Kind = step.Kind
	// Deprecated: Memory is the result of Task.Memory, which needs no name.
	Memory = step.Memory
	// Deprecated: State is for dlnode's own use.
	State = step.State
)

// Deprecated: these are for dlnode's own use.
const (
	Done     = step.Done
	Farewell = step.Farewell

	MaxJournalLine = journal.MaxLine
)

// Deprecated: NewDrill is for dlnode's own benchmarks.
func NewDrill(rank, world, elements, threads int) *Drill {
	return step.NewDrill(rank, world, elements, threads)
}

// Deprecated: ParseFlip is for dlnode's own tests.
func ParseFlip(text string) (*Flip, error) { return fault.ParseFlip(text) }

// Deprecated: LoadState is for dlnode's own use.
func LoadState(t *Task, store *checkpoint.Store, tell func(Event)) (*State, error) {
	return replica.LoadState(t, store, tell)
}

// Deprecated: Returns is for dlnode's own use.
func Returns(err error, before int) bool { return replica.Returns(err, before) }
