package traced

import (
	"encoding/binary"
	"math"
	"runtime"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// An Outcome is what the microbatches of a step have computed together.
type Outcome struct {
	Gradient []float32 // the sum of all; unused in a test step
	Trailers [][]byte  // by microbatch
	Carried  []float32
}

// An Updater computes next states, in memory that grows as needed. Its zero value is ready to use.
type Updater struct {
	Team kernel.Team // if not nil, it runs the loops of the update in place of the ParallelFor

	runner Runner
	team   loopTeam
	block  []float32 // of the results
}

// A ParallelFor calls do with each index below n, on any threads.
type ParallelFor = func(n int, do func(i int))

// Logs is what an update reports.
type Logs struct {
	Scalars []float64 // in the order of Program.Scalars; those that the step lacks are NaN
	Results []byte    // the elements of the tensors that program.Step.Results counts, one tensor after another
}

// Update replaces the state of start by the next one. An error leaves the state unchanged: ErrBound, a failed
// assertion, or spoiled weights.
func (u *Updater) Update(s *Step, start Start, o Outcome, parallel ParallelFor) (Logs, error) {
	logs, err := u.update(s, start, o, parallel)
	if err != nil {
		return Logs{}, err
	}
	return s.logsOf(logs), nil
}

// update is like Update, but returns the logs as they are. They are valid until the next call.
func (u *Updater) update(s *Step, start Start, o Outcome, parallel ParallelFor) ([]program.Tensor, error) {
	slots := make([]program.Tensor, len(s.plan.Shared))
	s.shared.bind(slots, o.Carried)
	s.readState(slots, start)
	isFlagged := false
	if s.gradient != nil {
		o.Gradient, isFlagged = s.program.withNaNs(o.Gradient)
	}
	for i, sum := range s.gradient {
		w := s.program.Windows[i]
		slots[sum.Whole] = program.Tensor{Shape: s.plan.Shared[sum.Whole], Data: tensors.Bytes(o.Gradient[w.Lo:w.Hi])}
	}
	for _, transfer := range transfersOf(s.trailer) {
		slots[transfer.Whole] = program.NewTensor(s.plan.Shared[transfer.Whole])
	}
	s.unpackTrailers(slots, o.Trailers)

	results := make([]program.Tensor, len(s.results.shapes))
	u.block = grow(u.block, s.results.bytes)
	s.results.bind(results, u.block)
	u.team.parallel, u.runner.Team = parallel, &u.team
	if u.Team != nil {
		u.runner.Team = u.Team
	}
	inputs := operands(nil, s.plan.Update.Args, slots, nil)
	for output, input := range s.replaces {
		results[output] = program.Tensor{Shape: s.results.shapes[output], Data: inputs[input].Data}
	}
	if s.precheck != nil {
		if err := u.runChecked(s, s.precheck, inputs, results[len(results)-len(s.assertions):]); err != nil {
			return nil, err
		}
	}
	if err := u.runChecked(s, s.update, inputs, results); err != nil {
		return nil, err
	}
	if isFlagged && s.spoilsWeights(results) {
		return nil, errSpoiledWeights
	}
	return s.storeState(start, slots, results[:len(results)-len(s.assertions)], parallel), nil
}

// runChecked runs a plan whose last results are the violations of a step's assertions.
func (u *Updater) runChecked(s *Step, plan *fast.Plan, inputs, results []program.Tensor) error {
	if err := u.runner.run(plan, inputs, results); err != nil {
		return err
	}
	return program.Violation(s.assertions, results)
}

// unpackTrailers fills the shared slots of the trailers, which are zero. It adds in float64, in the order of the
// microbatches.
func (s *Step) unpackTrailers(slots []program.Tensor, trailers [][]byte) {
	values := 0
	for _, sum := range s.trailer.Sums {
		values += s.plan.Shared[sum.Whole].Len()
	}
	totals, gathered := make([]float64, values), make([][]byte, len(trailers))
	for microbatch, trailer := range trailers {
		for i := range totals {
			totals[i] += float64(math.Float32frombits(binary.LittleEndian.Uint32(trailer[4*i:])))
		}
		gathered[microbatch] = trailer[4*values:]
	}
	unpackSums(slots, s.trailer.Sums, totals)
	s.unpackGathers(slots, s.trailer.Gathers, gathered)
}

// storeState writes the results of an update to the state, and returns the remaining ones. slots are its inputs.
func (s *Step) storeState(start Start, slots, results []program.Tensor, parallel ParallelFor) (logs []program.Tensor) {
	const leastBytes, pieceBytes = 16 << 10, 256 << 10
	type piece struct{ dst, src []byte }
	var pieces []piece // of large variables
	for i := range s.program.variables {
		v, next := &s.program.variables[i], slots[i]
		isReplaced := s.takesRate(i, start) || v.Role == program.Metric && start.Initial != nil
		if !s.keeps[i] {
			next, results = results[0], results[1:]
		} else if !isReplaced {
			continue
		}
		if s.isInPlace[i] {
			continue
		}
		if v.Shape.Type != program.Float32 || len(next.Data) < leastBytes {
			v.store(v.of(start.State), next.Data)
			continue
		}
		dst := tensors.Bytes(v.of(start.State))
		for at := 0; at < len(dst); at += pieceBytes {
			pieces = append(pieces, piece{dst[at:min(at+pieceBytes, len(dst))], next.Data[at:]})
		}
	}
	if len(pieces) > 0 {
		parallel(len(pieces), func(i int) { copy(pieces[i].dst, pieces[i].src) })
	}
	return results
}

// logsOf copies the elements of a step's logs. All NaNs among the scalars have the bits that they get from JSON.
func (s *Step) logsOf(logs []program.Tensor) Logs {
	values := slices.Repeat([]float64{math.NaN()}, len(s.program.Scalars))
	names := s.scalars
	for _, log := range logs[:s.logs] {
		for _, x := range log.Float64s() {
			if i, isKnown := s.program.scalarIndex[names[0]]; isKnown && x == x {
				values[i] = x
			}
			names = names[1:]
		}
	}
	var results []byte
	for _, result := range logs[s.logs:] {
		results = append(results, result.Data...)
	}
	return Logs{values, results}
}

// loopTeam is a kernel.Team on a ParallelFor.
type loopTeam struct {
	parallel ParallelFor
	free     chan *kernel.Scratch // one for each thread that can run
}

func (t *loopTeam) Threads(cost kernel.Cost) int {
	const leastShare = 1 << 20 // about 25 microseconds
	return int(max(1, min(cost/leastShare, kernel.Cost(runtime.GOMAXPROCS(0)))))
}

// Run makes a call for each part, since a team does not wake its threads for a few calls.
func (t *loopTeam) Run(_ *kernel.Scratch, threads, parts int, do func(s *kernel.Scratch, part int)) {
	if cap(t.free) < threads {
		t.free = make(chan *kernel.Scratch, threads)
		for range threads {
			t.free <- new(kernel.Scratch)
		}
	}
	t.parallel(parts, func(part int) {
		s := <-t.free
		do(s, part)
		t.free <- s
	})
}
