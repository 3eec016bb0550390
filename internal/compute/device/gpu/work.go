package gpu

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/sys/card"
)

// A plan is code whose kernels are loaded.
type plan struct {
	device    *Device
	code      *Code
	kernels   []*loadedKernel
	constants device.Buffer // from the first Bind on
}

// Compile implements device.Device.
func (d *Device) Compile(ctx context.Context, g *device.Graph, progress func()) (device.Plan, error) {
	code, err := Compile(g, d.options.Tuning)
	if err != nil {
		return nil, &device.Failure{Device: d.Name(), Err: err, IsPermanent: true}
	}
	kernels, err := d.kernels.load(ctx, code.Kernels, func(loaded int) {
		if progress != nil {
			progress()
		}
		if d.options.Progress != nil {
			d.options.Progress(loaded, len(code.Kernels))
		}
	})
	if err != nil {
		return nil, err
	}
	code.Kernels = nil // the texts may have many megabytes
	return &plan{device: d, code: code, kernels: kernels}, nil
}

func (p *plan) Close() {
	p.device.Free(p.constants)
	p.device.afterQueue(func() error { return p.device.kernels.release(p.kernels) })
}

func (p *plan) Bind(places []device.Buffer) (_ device.Work, err error) {
	d := p.device
	if p.constants.Bytes < p.code.ConstantBytes {
		if p.constants, err = d.Alloc(p.code.ConstantBytes); err != nil {
			return nil, err
		}
		for _, t := range p.code.constants {
			d.Write(p.constants.Slice(t.offset, len(t.data)), t.data)
		}
	}
	return &work{plan: p, places: slices.Clone(places)}, nil
}

// A work has the graphs of a plan for some buffers.
type work struct {
	*plan
	places []device.Buffer

	arena    device.Buffer // for which the graphs are recorded
	graphs   []card.Graph
	sections []sequence // nil before the first run
}

// A sequence is a list of graphs, and of what the host does between them.
type sequence []func(context.Context) error

func (s sequence) run(ctx context.Context) error {
	for _, step := range s {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (w *work) Close() {
	w.device.forget(w.graphs)
	w.graphs, w.sections = nil, nil
}

func (d *Device) forget(graphs []card.Graph) {
	for _, graph := range graphs {
		d.afterQueue(func() error { return d.card.Forget(graph) })
	}
}

func (w *work) Run(ctx context.Context, section int) error {
	if err := w.ensureRecorded(); err != nil {
		return err
	}
	return w.sections[section].run(ctx)
}

func (w *work) ensureRecorded() error {
	d := w.device
	if err := d.growArena(w.code.ArenaBytes); err != nil {
		return err
	}
	if w.sections == nil || w.arena != d.arena {
		w.Close()
		w.arena = d.arena
		sections, err := w.recordEach(w.code.sections, nil)
		if err != nil {
			return err
		}
		w.sections = sections
	}
	return d.failure
}

// memory returns where a tensor lies.
func (w *work) memory(t *tensor) device.Buffer {
	switch t = t.root(); t.space {
	case inPlace:
		return w.places[t.offset].Slice(0, t.bytes())
	case inConstants:
		return w.constants.Slice(t.offset, t.bytes())
	}
	return w.arena.Slice(t.offset, t.bytes())
}

// mostLaunches bounds a graph, since finding its dependencies takes quadratic memory.
const mostLaunches = 1 << 13

func (w *work) recordEach(lists [][]*group, in *iteration) (all []sequence, err error) {
	all = make([]sequence, len(lists))
	for i := 0; i < len(lists) && err == nil; i++ {
		all[i], err = w.record(lists[i], in)
	}
	return all, err
}

// record makes a graph of each stretch of launches that needs no decision of the host.
func (w *work) record(groups []*group, in *iteration) (s sequence, _ error) {
	d := w.device
	for rest := unrolled(groups, in); len(rest) > 0; {
		stretch := rest[:min(len(rest), mostLaunches)]
		if n := slices.IndexFunc(stretch, func(g instance) bool { return g.control() != nil }); n == 0 {
			c := rest[0].control()
			bodies, err := w.recordEach(c.bodies, rest[0].in)
			if err != nil {
				return nil, err
			}
			s, rest = append(s, w.direct(c, bodies)), rest[1:]
			continue
		} else if n > 0 {
			stretch = stretch[:n]
		}
		graph, err := d.card.Record(w.launches(stretch))
		if err != nil {
			return nil, d.refusal(err)
		}
		most := longestTime(stretch)
		w.graphs, rest = append(w.graphs, graph), rest[len(stretch):]
		s = append(s, func(context.Context) error {
			d.launch(graph, most)
			return nil
		})
	}
	return s, nil
}

// longestTime returns a time that even the slowest card does not need for the products in some groups.
func longestTime(groups []instance) time.Duration {
	const leastOperationsPerNanosecond = 10
	operations := 0.0
	for _, g := range groups {
		operations += float64(g.problem().Operations())
	}
	return time.Duration(operations / leastOperationsPerNanosecond)
}

func (w *work) launch(g instance) card.Launch {
	l := card.Launch{Kernel: w.kernels[g.kernel].handle, Blocks: g.blocks, Threads: g.threads}
	l.SharedBytes = g.sharedBytes
	for _, t := range g.args {
		if t.counter != nil {
			l.Args = append(l.Args, card.Address(g.in.bitsOf(t.counter)))
		} else {
			l.Args = append(l.Args, card.Address(w.memory(t).Address))
		}
	}
	return l
}

// launches lets each launch wait for the last writer of its memory, and a writer also for the readers since then. It
// leaves out what follows from other dependencies.
func (w *work) launches(groups []instance) (launches []card.Launch) {
	writer, readers := map[*tensor][]int{}, map[*tensor][]int{}
	ancestors := make([][]uint64, len(groups)) // a set of bits for each launch
	for i, g := range groups {
		var earlier []int
		for _, t := range g.args {
			earlier = append(earlier, writer[t]...)
			if !g.writes(t) {
				readers[t] = append(readers[t], i)
				continue
			}
			for _, dead := range t.replaces {
				earlier = append(append(earlier, writer[dead]...), readers[dead]...)
			}
			earlier = append(earlier, readers[t]...)
			writer[t], readers[t] = []int{i}, nil
		}
		slices.Sort(earlier)
		l, own := w.launch(g), make([]uint64, i/64+1)
		for _, j := range slices.Backward(earlier) {
			if own[j/64]>>(j%64)&1 == 0 {
				l.After = append(l.After, j)
				own[j/64] |= 1 << (j % 64)
				for word, bits := range ancestors[j] {
					own[word] |= bits
				}
			}
		}
		launches, ancestors[i] = append(launches, l), own
	}
	return launches
}

// direct returns the function with which the host runs a control.
func (w *work) direct(c *control, bodies []sequence) func(context.Context) error {
	if c.op.Code == program.While {
		return func(ctx context.Context) error { return w.while(ctx, c, bodies[0], bodies[1]) }
	}
	return func(ctx context.Context) error {
		index, err := w.readFlag(c.flag)
		if err != nil {
			return err
		}
		return bodies[min(index, uint32(len(bodies)-1))].run(ctx)
	}
}

func (w *work) readFlag(t *tensor) (uint32, error) {
	flag := program.NewTensor(program.Uint32.Of())
	w.device.Read(flag.Data[:t.bytes()], w.memory(t))
	err := w.device.Wait()
	return program.Elements[uint32](flag)[0], err
}

func (w *work) while(ctx context.Context, c *control, condition, body sequence) error {
	for done := 0; ctx.Err() == nil; done++ {
		if err := condition.run(ctx); err != nil {
			return err
		}
		if holds, err := w.readFlag(c.flag); err != nil || holds == 0 {
			return err
		}
		if done == c.op.Bound {
			return fmt.Errorf("%w of %d iterations", plain.ErrBound, c.op.Bound)
		}
		if err := body.run(ctx); err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}
