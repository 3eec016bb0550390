package traced

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// The limits of a program that trains, beyond those of the format.
const (
	maxVariables    = 1 << 14
	maxSteps        = 8       // in a file
	maxStepOps      = 1 << 17 // of one step, with those of all bodies
	maxMicrobatches = 1 << 12 // of a batch
	maxScalars      = 1 << 12 // the elements of all logs

	// maxUpdateWork bounds divide.Report.MostUpdateWork to about a minute, since nothing interrupts an update.
	maxUpdateWork = 1 << 41
)

// dividingBytes is the most memory that dividing and compiling a step need for each of its operations.
const dividingBytes = 13 << 10

// Config describes the batches of a job.
type Config struct {
	SampleLen   int // the number of values in a sample, which has those of all batch tensors in turn
	Microbatch  int
	Batch       int // the size of a full training batch
	LargestTest int // the size of a full batch of stored validation samples
	LargestFed  int // the size of the largest batch of a feed; 0 without a feed
	Numerics    int // the version of the run, by which its steps are divided; not 0

	// Pooled is the most batches of a state change if the job pools them, and otherwise 0. Microbatch is then Batch.
	Pooled int

	MayOnlyTest bool // the file may lack train steps

	isProbe bool
}

func (c Config) largest() int { return max(c.Batch, c.LargestTest, c.LargestFed) }

// A Program has the compiled steps of a model. It is safe for concurrent use.
type Program struct {
	// Weights and Others list the tensors in the two vectors of a [State].
	Weights, Others []Stored
	// Frozen lists the variables that are in neither.
	Frozen []FrozenTensor
	// Windows lists the tensors of the gradient, and then the flags of the guards. There is at least one.
	Windows []Window
	// Scalars names the elements of the logs of all steps. The loss is the first, if there is one.
	Scalars []string
	// Main is the step for a full training batch, or the test step of that size if the program only tests.
	Main *Step

	config      Config
	variables   []variable
	scalarIndex map[string]int // in Scalars
	steps       []*Step
	guards      []guard
	needs       Needs
	further     furtherSteps
}

// A Window is the place of a sum in the gradient.
type Window struct {
	Lo, Hi int
	Name   string // for messages

	// IsPooledGradient says that the sum may be quantized. A single number is not, since it may be a count.
	IsPooledGradient bool
}

// New compiles the steps of a checked file. It allocates no tensor of the state or of a step.
func New(file *program.File, c Config) (*Program, error) {
	p, err := newDivided(file, c)
	if err != nil {
		return nil, err
	}
	if err := inParallel(len(p.steps), func(i int) error { return p.steps[i].compile() }); err != nil {
		return nil, err
	}
	p.needs = p.totalNeeds()
	return p, nil
}

// newDivided returns a program whose steps have yet to be compiled.
func newDivided(file *program.File, c Config) (*Program, error) {
	if len(file.State) > maxVariables || len(file.Steps) > maxSteps {
		const text = "the program has %d variables and %d steps, want at most %d and %d"
		return nil, fmt.Errorf(text, len(file.State), len(file.Steps), maxVariables, maxSteps)
	}
	if largest := c.largest(); (largest-1)/c.Microbatch >= maxMicrobatches {
		const text = "a batch of %d samples has more than %d microbatches of %d"
		return nil, fmt.Errorf(text, largest, maxMicrobatches, c.Microbatch)
	}
	if c.Pooled > maxMicrobatches {
		return nil, fmt.Errorf("a step pools %d batches, want at most %d", c.Pooled, maxMicrobatches)
	}
	p := &Program{config: c}
	if err := p.placeVariables(file.State); err != nil {
		return nil, err
	}
	var err error
	if p.steps, err = p.divideAll(file.Steps); err != nil {
		return nil, err
	}
	p.Main = p.Step(program.Train, c.Batch)
	if c.MayOnlyTest && !slices.ContainsFunc(p.steps, func(s *Step) bool { return s.Kind == program.Train }) {
		p.Main = p.Step(program.Test, c.Batch)
	}
	if p.Main == nil {
		return nil, NoStepError(program.Train, c.Batch)
	}
	if !c.isProbe { // spot checks compute it on the dataset, also with a feed
		if err := p.Main.CheckSamples(); err != nil {
			return nil, err
		}
	}
	if err := p.checkPooledSteps(); err != nil {
		return nil, err
	}
	p.Windows = p.Main.ownWindows()
	p.addGuards()
	return p, p.nameScalars()
}

// NoStepError returns the error for a batch that the program has no step for.
func NoStepError(kind program.Kind, batchSize int) error {
	return fmt.Errorf("the program has no %s step for a batch of %d samples", kind, batchSize)
}

// Step returns the step of a kind for a batch size, or nil if the file has none.
func (p *Program) Step(kind program.Kind, batchSize int) *Step {
	for _, s := range p.steps {
		if s.Kind == kind && s.BatchSize == batchSize {
			return s
		}
	}
	return nil
}

func (p *Program) divideAll(all []program.Step) ([]*Step, error) {
	var total int64
	for i := range all {
		ops := countOps(all[i].Function)
		if ops > maxStepOps {
			return nil, fmt.Errorf("the %s step has %d operations, want at most %d", all[i].Kind, ops, maxStepOps)
		}
		total += int64(ops)
	}
	if err := checkMemory("dividing the program", total*dividingBytes); err != nil {
		return nil, err
	}
	steps := make([]*Step, len(all))
	return steps, inParallel(len(all), func(i int) (err error) {
		steps[i], err = p.newStep(&all[i])
		return err
	})
}

func countOps(f *program.Function) int {
	n := len(f.Ops)
	for i := range f.Ops {
		for _, body := range f.Ops[i].Bodies {
			n += countOps(body)
		}
	}
	return n
}

// inParallel calls do with each index below n, and returns the error of the first index that has one.
func inParallel(n int, do func(i int) error) error {
	errs := make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { errs[i] = do(i) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// nameScalars sets Scalars.
func (p *Program) nameScalars() error {
	isKnown := map[string]bool{}
	for _, s := range append([]*Step{p.Main}, p.steps...) {
		for _, name := range s.scalars {
			if !isKnown[name] {
				isKnown[name], p.Scalars = true, append(p.Scalars, name)
			}
		}
	}
	if len(p.Scalars) == 0 && !p.config.isProbe {
		return errors.New("the program has no logs")
	}
	if i := slices.Index(p.Scalars, "loss"); i > 0 {
		p.Scalars = slices.Insert(slices.Delete(p.Scalars, i, i+1), 0, "loss")
	}
	p.scalarIndex = map[string]int{}
	for i, name := range p.Scalars {
		p.scalarIndex[name] = i
	}
	return nil
}

// HasRateVariable reports whether the program has a variable that Start.Rate may replace.
func (p *Program) HasRateVariable() bool {
	return slices.ContainsFunc(p.variables, func(v variable) bool { return v.IsLearningRate })
}

// GradientLen returns the number of elements in all Windows.
func (p *Program) GradientLen() int { return p.Windows[len(p.Windows)-1].Hi }
