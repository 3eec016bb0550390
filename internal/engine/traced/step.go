package traced

import (
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
)

// A Step is the train or test step for one form of batches, divided and compiled. It is safe for concurrent use.
type Step struct {
	Kind      program.Kind
	BatchSize int
	// Batch has the shapes of the batch tensors.
	Batch []program.Shape
	// Exchanges has the size of the exchange after each stage but the last.
	Exchanges []Exchange
	// TrailerBytes is the size of each microbatch's trailer.
	TrailerBytes int

	program    *Program
	plan       *divide.Plan
	ops        int      // of its function, with those of all bodies
	scalars    []string // the names of the elements of its logs, without the results
	logs       int      // the number of the logs that have these
	keeps      []bool   // by variable, whether the step returns it unchanged
	assertions []string // as in program.Step

	gradient []divide.Transfer // the last sums that are in Program.Windows, in their order
	trailer  divide.Exchange   // the rest of the last exchange

	isDropped    atomic.Bool // the program no longer keeps this further step, so a device should not either
	largestLocal int         // see largestValue

	windowsOf map[int][]int // by local slot: the indices of its sums in gradient

	prepare []*fast.Plan   // by stage
	compute [][]*fast.Plan // by stage and variant
	update  *fast.Plan     // its outputs are the variables that the step changes, the logs and the violations
	results layout         // of these outputs
	shared  layout
	carried int      // the bytes at the start of shared that the update reads
	local   []layout // by variant

	isInPlace []bool      // by variable, whether the update writes it where it is
	replaces  map[int]int // of the update, as in fast.Options
	precheck  *fast.Plan  // computes only the violations, before an update in place; may be nil
}

// An Exchange is the size of what a microbatch sends between two stages.
type Exchange struct {
	Values        int // that are summed
	GatheredBytes int // that all nodes receive as they are; a small microbatch pads them with zeros
}

// Report says how well the step is divided.
func (s *Step) Report() divide.Report { return s.plan.Report }

// Microbatches returns the number of microbatches. A pooled state change may have fewer.
func (s *Step) Microbatches() int { return len(s.plan.Microbatches) }

// HasIdlePasses reports whether the update computes everything, as it does if one sample is divided.
func (s *Step) HasIdlePasses() bool { return s.BatchSize == 1 && !s.plan.IsPooled }

// newStep divides a step, which has yet to be compiled.
func (p *Program) newStep(described *program.Step) (*Step, error) {
	s := &Step{Kind: described.Kind, BatchSize: described.BatchSize, program: p, assertions: described.Assertions}
	if err := s.divide(described); err != nil {
		return nil, s.failure(err)
	}
	return s, nil
}

func (s *Step) failure(cause error) error {
	return fmt.Errorf("the %s step for %d samples: %w", s.Kind, s.BatchSize, cause)
}

func (s *Step) divide(described *program.Step) (err error) {
	f, states, c := described.Function, len(s.program.variables), s.program.config
	if largest := c.largest(); s.BatchSize > largest {
		return fmt.Errorf("the largest batch of the job has %d", largest)
	}
	s.Batch, s.ops = f.Inputs[states:], countOps(f)
	f = takingRows(f, states, s.BatchSize)
	s.logs = len(described.Logs) - described.Results
	if s.scalars, err = scalarsOf(described.Logs[:s.logs], f.OutputShapes()[states:]); err != nil && !c.isProbe {
		return err
	}
	if c.Pooled > 0 {
		s.plan, err = s.program.pooledPlan(described, f)
	} else {
		s.plan, err = divide.New(f, states, divide.Sizes(s.BatchSize, c.Microbatch), c.Numerics)
	}
	if err != nil {
		return err
	}
	if work := s.plan.Report.MostUpdateWork; work > maxUpdateWork {
		const text = "its update may take %.2g operations and cannot be interrupted, want at most %.2g"
		return fmt.Errorf(text, work, float64(maxUpdateWork))
	}
	update := s.plan.Update
	for i, value := range update.Function.Outputs[:states] {
		s.keeps = append(s.keeps, int(value) < len(update.Args) && update.Args[value] == divide.Slot{Index: i})
	}
	s.largestLocal = largestValue(s.plan)
	s.splitLastExchange()
	return nil
}

// scalarsOf names the elements of some logs. Those of a tensor are numbered, as in "f1_score[2]".
func scalarsOf(logs []string, shapes []program.Shape) (names []string, err error) {
	for i, name := range logs {
		if shapes[i].Len() > maxScalars-len(names) {
			return nil, fmt.Errorf("its logs have more than %d values", maxScalars)
		}
		if shapes[i].Rank() == 0 {
			names = append(names, name)
			continue
		}
		for k := range shapes[i].Len() {
			names = append(names, fmt.Sprintf("%s[%d]", name, k))
		}
	}
	return names, nil
}

// longSum is the length above which a sum is part of the gradient, even if no weight depends on it. Like the
// decisions of package divide, it is a part of the numerics version.
const longSum = 4096

// splitLastExchange sets gradient and trailer.
func (s *Step) splitLastExchange() {
	last := s.plan.Stages[len(s.plan.Stages)-1].Exchange
	s.trailer.Gathers = last.Gathers
	var weights []program.Value
	for i := range s.program.variables {
		if s.program.variables[i].Role == program.Trainable {
			weights = append(weights, s.plan.Update.Function.Outputs[i])
		}
	}
	changesWeights := s.slotsBehind(weights)
	for _, sum := range last.Sums {
		length := s.plan.Shared[sum.Whole].Len()
		if s.Kind == program.Train && length > 0 && (changesWeights[sum.Whole] || length > longSum) {
			s.gradient = append(s.gradient, sum)
		} else {
			s.trailer.Sums = append(s.trailer.Sums, sum)
		}
	}
}

// slotsBehind marks the shared slots on which some values of the update depend.
func (s *Step) slotsBehind(values []program.Value) []bool {
	f := s.plan.Update.Function
	isNeeded := make([]bool, len(f.Shapes()))
	for _, value := range values {
		isNeeded[value] = true
	}
	end := len(isNeeded)
	for _, op := range slices.Backward(f.Ops) {
		first := end - len(op.Results)
		if slices.Contains(isNeeded[first:end], true) {
			for _, arg := range op.Args {
				isNeeded[arg] = true
			}
		}
		end = first
	}
	slots := make([]bool, len(s.plan.Shared))
	for i, slot := range s.plan.Update.Args {
		slots[slot.Index] = slots[slot.Index] || isNeeded[i]
	}
	return slots
}

// ownWindows returns the windows that suit the step's gradient. Without one, a single element stands in for it.
func (s *Step) ownWindows() (windows []Window) {
	end := 0
	for _, sum := range s.gradient {
		shape := s.plan.Shared[sum.Whole]
		w := Window{Lo: end, Hi: end + shape.Len(), Name: fmt.Sprint("a tensor of the shape ", shape.Dims)}
		w.IsPooledGradient = s.plan.IsPooled && sum.Name == divide.GradientName && shape.Len() > 1
		windows, end = append(windows, w), w.Hi
	}
	if len(windows) == 0 {
		return []Window{{Hi: 1, Name: "the model"}}
	}
	return windows
}

// compile completes a divided step. If its gradient does not suit the program's windows, the trailers carry that too.
func (s *Step) compile() error {
	hasLength := func(sum divide.Transfer, w Window) bool { return s.plan.Shared[sum.Whole].Len() == w.Hi-w.Lo }
	sums := s.program.Windows[:len(s.program.Windows)-len(s.program.guards)]
	if !slices.EqualFunc(s.gradient, sums, hasLength) {
		s.trailer.Sums, s.gradient = append(s.trailer.Sums, s.gradient...), nil
	}
	if err := s.measureMessages(); err != nil {
		return s.failure(err)
	}
	s.indexWindows()
	isSent := s.sentSlots()
	for index, stage := range s.plan.Stages {
		s.prepare = append(s.prepare, s.program.compileCall(stage.Prepare.Function, stage.Prepare.Args, fast.Options{}))
		var variants []*fast.Plan
		for variant, call := range stage.Compute {
			options := fast.Options{Reported: s.finalOutputs(index, variant, isSent)}
			for i, slot := range call.Results {
				if !isSent[slot.Index] {
					options.Intermediate = append(options.Intermediate, i)
				}
			}
			variants = append(variants, s.program.compileCall(call.Function, call.Args, options))
		}
		s.compute = append(s.compute, variants)
	}
	if err := s.compileUpdate(); err != nil {
		return s.failure(err)
	}
	s.placeShared()
	s.placeLocal()
	if err := s.needs().check(); err != nil {
		return s.failure(err)
	}
	return nil
}

// sentSlots marks the local slots whose bytes other nodes compare, so that their NaNs must be canonical.
func (s *Step) sentSlots() map[int]bool {
	isSent := map[int]bool{}
	for _, exchange := range s.messages() {
		for _, transfer := range slices.Concat(exchange.Sums, exchange.Gathers) {
			isSent[transfer.Part] = true
		}
	}
	return isSent
}

// messages returns what a microbatch sends after each stage, apart from its gradient.
func (s *Step) messages() (all []divide.Exchange) {
	for _, stage := range s.plan.Stages[:len(s.plan.Stages)-1] {
		all = append(all, stage.Exchange)
	}
	return append(all, s.trailer)
}

// MaxMessageBytes bounds what all microbatches together send in an exchange or in their trailers.
const MaxMessageBytes = 1 << 30

// measureMessages sets Exchanges and TrailerBytes.
func (s *Step) measureMessages() error {
	for _, exchange := range s.messages() {
		var values, gathered int64
		for _, sum := range exchange.Sums {
			values += int64(s.plan.Shared[sum.Whole].Len())
		}
		for _, local := range s.plan.Local {
			var bytes int64
			for _, gather := range exchange.Gathers {
				bytes += int64(local[gather.Part].Bytes())
			}
			gathered = max(gathered, bytes)
		}
		isTrailer := len(s.Exchanges) == len(s.plan.Stages)-1
		summary := values / 128 // the bytes that each microbatch sends before a long sum
		total := 4*values + (summary+gathered)*int64(s.Microbatches())
		if isTrailer {
			total = (4*values + gathered) * int64(s.Microbatches())
		}
		if total > MaxMessageBytes {
			const text = "its microbatches exchange %d MiB at once, want at most %d"
			return fmt.Errorf(text, total>>20, MaxMessageBytes>>20)
		}
		if isTrailer {
			s.TrailerBytes = int(4*values + gathered)
		} else {
			s.Exchanges = append(s.Exchanges, Exchange{int(values), int(gathered)})
		}
	}
	if s.program.GradientLen() > math.MaxInt32 {
		return fmt.Errorf("its gradient has more than %d elements", math.MaxInt32)
	}
	return nil
}

// compileUpdate lets the update write the variables in place, if nothing can fail once it has begun. That saves a copy
// of the state, and most of the traffic to the memory. The assertions are then checked first, by a plan of their own.
func (s *Step) compileUpdate() (err error) {
	whole := s.plan.Update.Function
	mayFail := len(s.program.guards) > 0 || slices.ContainsFunc(whole.Ops, func(op program.Op) bool {
		return fast.HasLoop(&op)
	})
	changing, options := *whole, fast.Options{Replaces: map[int]int{}}
	changing.Ops, changing.Outputs, s.isInPlace = slices.Clip(whole.Ops), nil, make([]bool, len(s.keeps))
	values := len(whole.Shapes())
	for i, value := range whole.Outputs {
		if i < len(s.keeps) && s.keeps[i] {
			continue
		}
		if i < len(s.keeps) && !mayFail && s.program.variables[i].isReadInPlace() {
			if input := slices.Index(s.plan.Update.Args, divide.Slot{Index: i}); input >= 0 {
				s.isInPlace[i], options.Replaces[len(changing.Outputs)] = true, input
			}
		}
		if i < len(s.keeps) && s.program.variables[i].isNarrowed() {
			if value, err = s.program.variables[i].appendNarrowing(&changing, &values, value); err != nil {
				return err
			}
		}
		changing.Outputs = append(changing.Outputs, value)
	}
	s.update, s.replaces = s.program.compileCall(&changing, s.plan.Update.Args, options), options.Replaces
	s.results = newLayout(changing.OutputShapes())
	for i := range changing.Outputs {
		if _, isInPlace := s.replaces[i]; !isInPlace {
			s.results.place(i)
		}
	}
	if len(s.replaces) > 0 && len(s.assertions) > 0 {
		changing.Outputs = changing.Outputs[len(changing.Outputs)-len(s.assertions):]
		s.precheck = s.program.compileCall(&changing, s.plan.Update.Args, fast.Options{})
	}
	return nil
}
