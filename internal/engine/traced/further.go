package traced

import (
	"container/list"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// A feed may have batches of shapes that nobody knew when the job was written. Each such batch brings its own step,
// so a node needs no earlier batch to compute it. A node keeps these steps compiled as far as it has memory to spare.

// keptBytesPerOp estimates the memory of a compiled step for each operation of its function.
const keptBytesPerOp = 4 << 10

// spareShare is the inverse of the share of the spare memory that further steps may take.
const spareShare = 4

// exchangeCopies is about how often a node holds the bytes of an exchange: in its records, and in messages.
const exchangeCopies = 6

type furtherSteps struct {
	mu     sync.Mutex
	byText map[string]*list.Element
	recent list.List // of furtherStep; the most recently used is the last
	bytes  int64     // of these
}

type furtherStep struct {
	text  string
	step  *Step
	bytes int64
}

// Further returns the step in a text, which must be a program with the same state and only that step.
func (p *Program) Further(text string, kind program.Kind, batchSize int) (*Step, error) {
	return p.furtherStep(text, kind, batchSize, true)
}

// Further is like Program.Further, but does not ask that the host has memory for the step's passes.
func (r *Resident) Further(text string, kind program.Kind, batchSize int) (*Step, error) {
	return r.program.furtherStep(text, kind, batchSize, false)
}

func (p *Program) furtherStep(text string, kind program.Kind, batchSize int, isOnHost bool) (*Step, error) {
	f := &p.further
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byText[text] == nil {
		s, err := f.withRoom(func() (*Step, error) { return p.compileFurther(text, isOnHost) })
		if err != nil {
			return nil, fmt.Errorf("its program: %w", err)
		}
		bytes := int64(len(text)) + int64(s.ops)*keptBytesPerOp + s.constantBytes()
		f.add(furtherStep{text, s, bytes}, memlimit.SpareFor)
	}
	f.recent.MoveToBack(f.byText[text])
	s := f.recent.Back().Value.(furtherStep).step
	if s.Kind != kind || s.BatchSize != batchSize {
		return nil, NoStepError(kind, batchSize)
	}
	return s, nil
}

// withRoom compiles a step. If the memory does not suffice, it drops all kept steps and the garbage, and tries again.
func (f *furtherSteps) withRoom(compile func() (*Step, error)) (*Step, error) {
	s, err := compile()
	if _, lacksMemory := errors.AsType[*memlimit.Error](err); !lacksMemory {
		return s, err
	}
	f.shrinkTo(0)
	debug.FreeOSMemory()
	return compile()
}

// add keeps a step. If the kept steps would exceed their share of the memory that is spare now, it first drops some.
// spareFor is memlimit.SpareFor.
func (f *furtherSteps) add(s furtherStep, spareFor func(wanted int64) int64) {
	wanted := spareShare*(f.bytes+s.bytes) - f.bytes
	if spare := spareFor(wanted); spare < wanted {
		budget := (spare + f.bytes) / spareShare
		f.shrinkTo(budget/4*3 - s.bytes) // so that the next steps need no garbage collection
	}
	if f.byText == nil {
		f.byText = map[string]*list.Element{}
	}
	f.byText[s.text] = f.recent.PushBack(s)
	f.bytes += s.bytes
}

// shrinkTo drops the least recently used steps until the others have at most some bytes.
func (f *furtherSteps) shrinkTo(bytes int64) {
	for f.bytes > bytes && f.recent.Len() > 0 {
		oldest := f.recent.Remove(f.recent.Front()).(furtherStep)
		delete(f.byText, oldest.text)
		f.bytes -= oldest.bytes
		oldest.step.isDropped.Store(true)
	}
}

func (p *Program) compileFurther(text string, isOnHost bool) (*Step, error) {
	file, err := Decode(text)
	if err != nil {
		return nil, err
	}
	isSame := func(a program.Variable, b variable) bool {
		hasSameType := a.Shape.Equal(b.Shape) && a.Storage == b.Storage
		return a.Name == b.Name && a.Role == b.Role && a.IsLearningRate == b.IsLearningRate && hasSameType
	}
	if len(file.Steps) != 1 || !slices.EqualFunc(file.State, p.variables, isSame) {
		return nil, errors.New("it must have the variables of the job's program, and one step")
	}
	steps, err := p.divideAll(file.Steps)
	if err != nil {
		return nil, err
	}
	s := steps[0]
	if err := s.compile(); err != nil {
		return nil, err
	}
	needs := s.needs()
	grown := func(wanted, announced int64) int64 { // memory that has to grow is replaced, so all of it counts
		if wanted > announced {
			return wanted
		}
		return 0
	}
	more := s.constantBytes() + grown(needs.Node, p.needs.Node)
	more += grown(needs.Exchanged, p.needs.Exchanged) * exchangeCopies
	if isOnHost {
		more += grown(needs.Lockstep, p.needs.Lockstep)
		more += grown(needs.Thread+needs.Pass, p.needs.Thread+p.needs.Pass) * int64(runtime.GOMAXPROCS(0))
	}
	return s, checkMemory(fmt.Sprintf("the %s step for %d samples", s.Kind, s.BatchSize), more)
}
