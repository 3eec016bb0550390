package gpu

import (
	"cmp"
	"fmt"
	"iter"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/strided"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// Tuning has the choices of the compiler that tests and benchmarks vary. None affects a result. The zero value has the
// defaults.
type Tuning struct {
	// Rates has the tiles of products. nil stands for DefaultRates.
	Rates []Rate
	// IsSmall treats small tensors as large ones, so that tests reach the code for those.
	IsSmall bool
}

// unlessSmall returns a limit of the compiler. A test gets another, so that small tensors reach the code beyond it.
func (o Tuning) unlessSmall(usual, small int) int {
	if o.IsSmall {
		return small
	}
	return usual
}

// manyThreads returns how many threads keep a card busy.
func (o Tuning) manyThreads() int { return o.unlessSmall(1<<15, 1) }

// Code is a compiled graph. It is immutable, and does not depend on the card.
type Code struct {
	// Kernels has the text of each kernel, as ptx.Module takes it.
	Kernels []string
	// ArenaBytes is the memory of the temporary values, and ConstantBytes that of the constants.
	ArenaBytes, ConstantBytes int

	constants []*tensor
	sections  [][]*group
}

// A compiler has what the graphs of a function and of its bodies share.
type compiler struct {
	options Tuning
	tensors int
}

// ScratchBytes returns the memory that a graph needs on a card, beside its places.
func ScratchBytes(source *device.Graph) (int64, error) {
	code, err := Compile(source, Tuning{})
	if err != nil {
		return 0, err
	}
	return int64(code.ArenaBytes + code.ConstantBytes), nil
}

// Compile returns the code of a graph. It fails if an index would exceed 32 bits.
func Compile(source *device.Graph, options Tuning) (_ *Code, err error) {
	defer catch(&err)
	if options.Rates == nil {
		options.Rates = DefaultRates()
	}
	g := (&compiler{options: options}).newGraph()
	groups := g.lowerGraph(source)
	p := &Code{sections: make([][]*group, g.phase+1)}
	for _, own := range groups {
		p.sections[own.phase] = append(p.sections[own.phase], own)
	}

	var emitters errgroup.Group
	emitters.SetLimit(runtime.GOMAXPROCS(0))
	for own := range allGroups(groups) {
		if own.control() == nil {
			emitters.Go(func() (err error) {
				defer catch(&err)
				emit(own, options)
				return nil
			})
		}
	}
	if err := emitters.Wait(); err != nil {
		return nil, err
	}
	p.numberKernels()
	p.place(options)
	return p, nil
}

// lowerGraph returns the kernels of a graph in their order. Each section is a phase.
func (g *graph) lowerGraph(source *device.Graph) []*group {
	places := make([]view, len(source.Places))
	for i, a := range source.Places {
		places[i] = g.newArrays([]program.Shape{a.Shape}, a.Copies)[0]
		places[i].of.space, places[i].of.offset = inPlace, i
	}
	isLoaded := make([]bool, len(places))
	var values, replacements, replaced []view
	var writers []*tensor
	for _, n := range source.Nodes {
		args := strided.Pick(values, n.Args)
		switch n.Kind {
		case device.Load:
			values, isLoaded[n.Place] = append(values, places[n.Place]), true
		case device.Call:
			values = append(values, g.lower(n.Function, args)...)
		case device.Stack:
			v := args[0].spread(source.Values[n.Args[0]].Copies)
			values = append(values, v.with(v.Broadcast(withCopies(1, v.Dims), shifted(firstAxes(len(v.Dims))))))
		case device.Store:
			v, target := g.withCanonicalNaNs(args[0]), places[n.Place]
			if isLoaded[n.Place] {
				replacements, replaced = append(replacements, v), append(replaced, target)
			} else if v.Len() > 0 {
				t := g.copy(v.spread(target.copies())).pin()
				t.home, t.escapes, writers = target.of, true, append(writers, t)
			}
		case device.Cut:
			g.phase++
		}
	}
	g.bundles = len(replaced) > 0
	return g.finish(replacements, replaced, writers...)
}

// catch turns the panics for what the compiler does not support into errors.
func catch(err *error) {
	switch r := recover(); r {
	case nil:
	case ptx.ErrRange:
		*err = fmt.Errorf("compiling for a GPU: %w", r.(error))
	default:
		panic(r)
	}
}

// allGroups visits some groups, and those of their bodies.
func allGroups(groups []*group) iter.Seq[*group] {
	return func(yield func(*group) bool) {
		for _, g := range groups {
			if !yield(g) {
				return
			}
			for inner := range allGroups(slices.Concat(cmp.Or(g.control(), &control{}).bodies...)) {
				if !yield(inner) {
					return
				}
			}
		}
	}
}

func (p *Code) numberKernels() {
	numbers := map[string]int{}
	for g := range allGroups(slices.Concat(p.sections...)) {
		if _, ok := numbers[g.code]; !ok && g.code != "" {
			numbers[g.code], p.Kernels = len(p.Kernels), append(p.Kernels, g.code)
		}
		g.kernel, g.code = numbers[g.code], ""
	}
}
