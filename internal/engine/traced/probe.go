package traced

import (
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/format/floats"
)

// A Probe runs one train step in the way of a node, so that a client can compare the results with its own. Its
// logs may have any size, since they include the gradients.
type Probe struct {
	*Program
	Logs []string

	FrozenValues []floats.Values // as in a Start; the caller sets them
}

// NewProbe compiles a file with one train step. It divides the batch in two.
func NewProbe(file *program.File) (*Probe, error) {
	c, err := probeConfig(file)
	if err != nil {
		return nil, err
	}
	p, err := New(file, c)
	if err != nil {
		return nil, err
	}
	probe := &Probe{Program: p, Logs: file.Steps[0].Logs}
	return probe, checkMemory("a traced step", probe.Bytes())
}

// Divided divides a step as NewProbe does, but does not compile it. The result has a report and a default microbatch,
// however much memory its batch would need.
func Divided(file *program.File) (*Step, error) {
	c, err := probeConfig(file)
	if err != nil {
		return nil, err
	}
	p, err := newDivided(file, c)
	if err != nil {
		return nil, err
	}
	return p.Main, nil
}

func probeConfig(file *program.File) (Config, error) {
	if len(file.Steps) != 1 || file.Steps[0].Kind != program.Train {
		return Config{}, errors.New("a probe needs a program with one train step")
	}
	described := file.Steps[0]
	c := Config{Batch: described.BatchSize, Microbatch: (described.BatchSize + 1) / 2, isProbe: true}
	c.Numerics = numerics.Newest
	return c, nil
}

// Bytes returns the memory of the state, the samples and a call of Run.
func (p *Probe) Bytes() int64 {
	n, samples := p.Needs(), int64(0)
	for _, shape := range p.Main.Batch {
		samples += 2 * int64(StoredLen(shape)) // as it is read, and as a tensor
	}
	vectors := int64(p.WeightsLen()) + int64(p.OthersLen()) + 3*int64(p.GradientLen()) + samples
	return 4*vectors + p.FrozenBytes() + n.Node + n.Exchanged + n.Thread + int64(p.Main.Microbatches())*n.Pass
}

// NewState returns a state of zeros.
func (p *Program) NewState() State {
	return State{make([]float32, p.WeightsLen(), max(1, p.WeightsLen())), make([]float32, p.OthersLen())}
}

// Run replaces a state by the next one, and returns the logs. batch has the shapes of Main.Batch. team and stop are as
// in a Runner.
func (p *Probe) Run(state State, batch []program.Tensor, team kernel.Team, stop func() bool) ([]program.Tensor, error) {
	s, start := p.Main, Start{State: state, Frozen: p.FrozenValues, KeepsRate: true}
	runner, shared, passes := &Runner{Team: team, Stop: stop}, s.NewShared(start), make([]Pass, s.Microbatches())
	for i := range passes {
		passes[i].Begin(s, i, make([]float32, p.GradientLen()))
		passes[i].LoadTensors(batch)
	}
	received := func(exchange int) (totals []float64, gathered [][]byte) {
		totals = make([]float64, s.Exchanges[exchange].Values)
		for i := range passes {
			values, bytes := passes[i].Part(exchange)
			for k, value := range values {
				totals[k] += value
			}
			gathered = append(gathered, bytes)
		}
		return totals, gathered
	}
	for stage := range s.plan.Stages {
		if err := shared.Prepare(runner, stage, received); err != nil {
			return nil, err
		}
		for i := range passes {
			if err := passes[i].Compute(runner, shared, stage, nil); err != nil {
				return nil, err
			}
		}
	}

	outcome := Outcome{Gradient: slices.Clone(passes[0].gradient), Carried: shared.block[:s.CarriedLen()]}
	for i := range passes {
		outcome.Trailers = append(outcome.Trailers, passes[i].AppendTrailer(nil))
		if i > 0 {
			kernel.Add(outcome.Gradient, outcome.Gradient, passes[i].gradient)
		}
	}
	inOrder := func(n int, do func(int)) {
		for i := range n {
			do(i)
		}
	}
	return new(Updater).update(s, start, outcome, inOrder)
}
