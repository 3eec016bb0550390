package traced

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
)

// In a pooled job, a microbatch is a whole batch of a Step, and a state change takes several of them. Their steps may
// differ in their shapes. Each batch then runs its own stages with its own Shared, and the step of the first one has
// the update.

// pooledPlan returns the plan of a step whose function f has been made by takingRows.
func (p *Program) pooledPlan(described *program.Step, f *program.Function) (*divide.Plan, error) {
	if described.Kind == program.Train && len(described.Pooled) == 0 {
		return nil, errors.New("it gives no gradient to an optimizer, so its batches cannot be pooled")
	}
	pooling := divide.Pooling{Batches: p.config.Pooled, Assertions: len(described.Assertions)}
	pooling.Results = described.Results
	for _, v := range p.variables {
		if v.isFrozen() { // so that freezing changes no plan
			v.Role = program.Weight
		}
		pooling.State = append(pooling.State, v.Variable)
	}
	added := program.Value(len(f.Ops) - len(described.Function.Ops)) // before all other operations
	for _, v := range described.Pooled {
		pooling.Summed = append(pooling.Summed, v+added)
	}
	return divide.NewPooled(f, pooling, p.config.Numerics)
}

// Pooled returns the first step of a file, which is that of a full training batch, as it pools some batches. The step
// is not compiled. Pooled fails unless all steps of the file can pool them.
func Pooled(file *program.File, batches int) (*Step, error) {
	if len(file.Steps) == 0 {
		return nil, errors.New("the program has no steps")
	}
	size := file.Steps[0].BatchSize
	c := Config{Batch: size, Microbatch: size, Pooled: batches, Numerics: numerics.Newest, isProbe: true}
	for _, step := range file.Steps {
		c.LargestTest = max(c.LargestTest, step.BatchSize)
	}
	p, err := newDivided(file, c)
	if err != nil {
		return nil, err
	}
	return p.Main, nil
}

// checkPooledSteps returns an error unless any batches of one kind can share a state change.
func (p *Program) checkPooledSteps() error {
	first := map[program.Kind]*Step{}
	for _, s := range p.steps {
		first[s.Kind] = cmp.Or(first[s.Kind], s)
		if err := s.CheckPoolsWith(first[s.Kind]); err != nil && p.config.Pooled > 0 {
			return err
		}
	}
	return nil
}

// CheckPoolsWith returns an error unless the batches of two steps send the same messages, and change the state
// in the same way.
func (s *Step) CheckPoolsWith(other *Step) error {
	isSame := func(a, b divide.Transfer) bool {
		return a.Name == b.Name && s.plan.Shared[a.Whole].Equal(other.plan.Shared[b.Whole])
	}
	areSame := func(a, b divide.Exchange) bool {
		return slices.EqualFunc(a.Sums, b.Sums, isSame) && slices.EqualFunc(a.Gathers, b.Gathers, isSame)
	}
	if s == other {
		return nil
	}
	hasSameGradient := slices.EqualFunc(s.gradient, other.gradient, isSame)
	const text = "it cannot be pooled with that for the tensors %v, which %s"
	if !hasSameGradient || !slices.EqualFunc(s.messages(), other.messages(), areSame) {
		return s.failure(fmt.Errorf(text, other.Batch, "has other gradients, metrics or logs"))
	}
	if s.plan.Change != other.plan.Change {
		return s.failure(fmt.Errorf(text, other.Batch, "changes the variables in another way"))
	}
	return nil
}
