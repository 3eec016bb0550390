package divide

import (
	"crypto/sha256"
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A Plan is a step, divided among microbatches.
//
// Its functions pass tensors through numbered slots. A node has one set of shared slots, and each microbatch has its
// own local slots. Each slot is written once in a step. At the beginning, the first shared slots hold the state. The
// first local slots hold the microbatch's samples of each batch tensor, and the next one holds its Offset, an int32.
type Plan struct {
	States, BatchTensors int // the numbers of the undivided function's inputs of each kind
	Microbatches         []Microbatch
	Numerics             int // the version that has made the plan

	// IsPooled says that each microbatch has a whole batch of its own: see [NewPooled]. Its Offset is then its index.
	IsPooled bool
	// Change is equal for two pooled plans whose batches can share an update: see pool_digest.go.
	Change [sha256.Size]byte

	Shared []program.Shape   // the shape of each shared slot
	Local  [][]program.Shape // the shape of each local slot, by Microbatch.Variant

	// Stages has at least one element. The exchange of the last stage has all that only the update needs: the gradient,
	// and the sums of losses and metrics.
	Stages []Stage

	// Update runs once per node, and reads only shared slots. Its outputs are those of the undivided function, and go
	// to no slots.
	Update Call

	Report Report
}

// A Microbatch is a range of the samples of the batch.
type Microbatch struct {
	Offset, Size int
	Variant      int // selects among Plan.Local and Stage.Compute; equal for equal sizes
}

// A Slot is the place of a tensor during a step.
type Slot struct {
	IsLocal bool
	Index   int // in Plan.Local or Plan.Shared
}

// A Call runs a function on slots.
type Call struct {
	Function *program.Function // may have no operations
	Args     []Slot
	Results  []Slot
}

// A Stage is the work up to and including one round of communication.
type Stage struct {
	// Prepare runs first, once per node, on shared slots. It computes whole values that microbatches need.
	Prepare Call
	// Compute runs once per microbatch, and writes local slots. It has a call for each Microbatch.Variant, and these
	// differ only in their functions.
	Compute []Call
	// Exchange follows when all microbatches have computed. Its parts may come from earlier stages.
	Exchange Exchange
	// Dead lists the local slots that nothing reads after this stage, so that their memory can be reused.
	Dead []int
}

// An Exchange lists what is sent in one round.
type Exchange struct {
	// Sums are float32. The whole is the sum of the parts of all microbatches, and has the shape of each.
	Sums []Transfer
	// Gathers have any type. The whole consists of the bytes of all parts, in the order of the microbatches.
	Gathers []Transfer
}

// A Transfer combines one local slot of all microbatches into a shared slot.
type Transfer struct {
	Part  int // the index of the local slot
	Whole int // the index of the shared slot

	// Name is the origin of the value. In a pooled plan, it is GradientName, or names a variable or a log.
	Name string
}

// check returns an error if one of the functions is invalid, as it may be if it exceeds a limit.
func (p *Plan) check() error {
	for i, stage := range p.Stages {
		for _, call := range append([]Call{stage.Prepare}, stage.Compute...) {
			if err := call.Function.Check(); err != nil {
				return fmt.Errorf("stage %d: %w", i, err)
			}
		}
	}
	if err := p.Update.Function.Check(); err != nil {
		return fmt.Errorf("the update: %w", err)
	}
	return nil
}
