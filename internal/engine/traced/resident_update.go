package traced

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// An update on a device has two graphs. The first computes only the logs, and whatever may fail. The second overwrites
// the state. The host waits only for the first, and loads the next batch while the second runs.

// update assembles one of these graphs.
func (b *builder) update() {
	s := b.step
	slots := b.sharedSlots(s)
	b.wholes = newLayout(s.plan.Shared)
	for _, t := range transfersOf(s.trailer) {
		var offset int
		slots[t.Whole], offset = b.receive(s.plan.Shared[t.Whole], 1)
		b.wholes.offsets[t.Whole] = int64(offset)
	}
	for slot, offset := range s.carriedSlots {
		slots[slot] = b.load(place{area: inCarried, offset: offset}, s.plan.Shared[slot], 1)
	}
	b.sizes[inCarried] = s.carried
	flags := b.loadSum(slots)

	outputs := b.call(s.plan.Update, 1, slots, nil)
	variables := outputs[:len(b.state)]
	if b.purpose == forUpdate {
		for i, next := range variables {
			if !s.keeps[i] || slots[i] != b.state[i] {
				b.Store(i, b.narrowed(&b.program.variables[i], next))
			}
		}
		return
	}
	results := slices.Clone(outputs[len(variables):])
	results = append(results, b.spoilsWeights(flags, variables))
	for _, v := range results {
		b.results = append(b.results, placed{b.Values[v].Shape, b.send(v)})
	}
}

// A placed is a tensor among the messages.
type placed struct {
	program.Shape
	offset int
}

// in returns the tensor, given the host's side of the messages.
func (p placed) in(block []float32) program.Tensor {
	return program.Tensor{Shape: p.Shape, Data: tensors.Bytes(block)[p.offset:][:p.Bytes()]}
}

// loadSum sets the shared slots of the gradient, with NaN where a guard has a flag. It returns the flags.
func (b *builder) loadSum(slots []device.Value) (allFlags []device.Value) {
	s, windows := b.step, b.program.Windows
	load := func(window int, shape program.Shape) device.Value {
		return b.load(place{area: inSum, offset: b.memory.windows[window]}, shape, 1)
	}
	for window, sum := range s.gradient {
		shape := s.plan.Shared[sum.Whole]
		slots[sum.Whole] = load(window, shape)
		g, isGuarded := b.program.guardOf(windows[window])
		if !isGuarded {
			continue
		}
		flagsShape := shape
		if g.flags.Hi-g.flags.Lo == 1 {
			flagsShape = program.Float32.Of()
		}
		flags := load(len(windows)-len(b.program.guards)+len(allFlags), flagsShape)
		allFlags = append(allFlags, flags)
		args := []device.Value{flags, slots[sum.Whole]}
		slots[sum.Whole] = b.apply(args, func(p *program.Builder, x []program.Value) program.Value {
			isFlagged := p.Broadcast(p.Convert(x[0], program.Bool), shape.Dims, program.OtherAxes(flagsShape.Rank())...)
			return p.Apply(program.Select, isFlagged, p.Full(shape, math.NaN()), x[1])
		})
	}
	return allFlags
}

// spoilsWeights returns whether a flag is set, and a trainable weight among the next variables has a NaN.
func (b *builder) spoilsWeights(flags, variables []device.Value) device.Value {
	args := slices.Clone(flags)
	for i, v := range b.program.variables {
		if v.Role == program.Trainable && !b.step.keeps[i] && flags != nil {
			args = append(args, variables[i])
		}
	}
	return b.apply(args, func(p *program.Builder, x []program.Value) program.Value {
		isFlagged, hasNaN := p.Scalar(program.Bool, 0), p.Scalar(program.Bool, 0)
		for _, flag := range x[:len(flags)] {
			isFlagged = p.Apply(program.Or, isFlagged, anyOf(p, p.Convert(flag, program.Bool)))
		}
		for _, weight := range x[len(flags):] {
			hasNaN = p.Apply(program.Or, hasNaN, anyOf(p, p.Apply(program.NotEqual, weight, weight)))
		}
		return p.Apply(program.And, isFlagged, hasNaN)
	})
}

func updateKeys(s *Step) []graphKey {
	return []graphKey{{purpose: forCheck, step: s}, {purpose: forUpdate, step: s}}
}

// updateGraphs returns the two graphs of a step's update.
func (r *Resident) updateGraphs(ctx context.Context, s *Step, progress func()) (graphs []*graph, err error) {
	for _, key := range updateKeys(s) {
		g, err := r.compiled(ctx, key, progress)
		if err != nil {
			return nil, err
		}
		graphs = append(graphs, g)
	}
	return graphs, nil
}

// ErrNotHeld means that a state is not on the device, and has to be updated on the CPU.
var ErrNotHeld = errors.New("the state is not on the device")

// Update is like Updater.Update, for the held state. With isOnDevice, it takes the gradient and the carried values
// that the last whole Share has left there, and not those of the outcome. After a *device.Failure, the state is lost.
func (r *Resident) Update(s *Step, start Start, o Outcome, isOnDevice bool) (Logs, error) {
	if !r.holds(start.State) {
		return Logs{}, ErrNotHeld
	}
	graphs, err := r.updateGraphs(context.Background(), s, nil)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.held.is(start.State) {
		return Logs{}, ErrNotHeld
	}
	if err == nil {
		err = r.reserve(sizes{}, graphs...)
	}
	var logs []program.Tensor
	if err == nil {
		if !isOnDevice {
			r.writeOutcome(s, o)
		}
		logs, err = r.update(graphs[0], graphs[1], start, o.Trailers)
	}
	if errors.As(err, new(*device.Failure)) { // unless the state can be fetched, as it was before, it is lost
		if err := r.fetch(); err != nil {
			return Logs{}, err
		}
		r.drop(nil)
		return Logs{}, ErrNotHeld
	}
	if errors.Is(err, plain.ErrBound) {
		return Logs{}, ErrBound
	} else if err != nil {
		return Logs{}, err
	}
	return s.logsOf(logs), nil
}

func (r *Resident) holds(s State) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.held.is(s)
}

func (r *Resident) writeOutcome(s *Step, o Outcome) {
	r.device.Write(r.buffers[inCarried], tensors.Bytes(o.Carried))
	for i := 0; i < len(r.program.Windows) && s.gradient != nil; i++ {
		w := r.program.Windows[i]
		r.device.Write(r.window(inSum, 4, i, 0), tensors.Bytes(o.Gradient[w.Lo:w.Hi]))
	}
}

// ReadOutcome returns the carried values that the last whole Share has left on the device. For a train step, it also
// fills the gradient.
func (r *Resident) ReadOutcome(s *Step, gradient []float32) (carried []float32, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := 0; i < len(r.program.Windows) && s.Kind == program.Train; i++ {
		w := r.program.Windows[i]
		r.device.Read(tensors.Bytes(gradient[w.Lo:w.Hi]), r.window(inSum, 4, i, 0))
	}
	return r.readCarried(s)
}

func (r *Resident) readCarried(s *Step) ([]float32, error) {
	if s.carried == 0 {
		return nil, r.device.Wait()
	}
	raw, carried := make([]byte, s.carried), make([]float32, s.CarriedLen())
	r.device.Read(raw, r.buffers[inCarried])
	err := r.device.Wait()
	for slot, offset := range s.carriedSlots { // the gaps between them stay zero, as on the CPU
		copy(tensors.Bytes(carried)[offset:], raw[offset:][:s.plan.Shared[slot].Bytes()])
	}
	return carried, err
}

func (r *Resident) update(check, update *graph, start Start, trailers [][]byte) (logs []program.Tensor, err error) {
	s, block := check.step, make([]float32, check.sizes[inMessages]/4)
	slots := make([]program.Tensor, len(s.plan.Shared))
	check.wholes.bind(slots, block)
	s.unpackTrailers(slots, trailers)
	r.writeArguments(start)
	if err := r.runSection(context.Background(), check, 0, 0, block); err != nil {
		return nil, err
	}
	if err := r.device.Wait(); err != nil {
		return nil, err
	}
	var results []program.Tensor
	for _, p := range check.results {
		results = append(results, p.in(block))
	}
	results, isSpoiled := results[:len(results)-1], results[len(results)-1].Data[0] != 0
	if err := program.Violation(s.assertions, results); err != nil {
		return nil, err
	}
	if isSpoiled {
		return nil, errSpoiledWeights
	}

	work, err := r.work(update, 0) // its messages are those that the check has received
	if err != nil {
		return nil, err
	}
	r.isNewer = true
	r.forgetSums()
	if err := work.Run(context.Background(), 0); err != nil {
		return nil, err
	}
	return results[:len(results)-len(s.assertions)], r.device.Wait()
}

// runSection runs a section of a graph with its copies. block is the host's side of the messages.
func (r *Resident) runSection(ctx context.Context, g *graph, firstRow, number int, block []float32) error {
	work, err := r.work(g, firstRow)
	if err != nil {
		return err
	}
	s, host, messages := g.sections[number], tensors.Bytes(block), r.buffers[inMessages]
	r.device.Write(messages.Slice(s.begin, s.written-s.begin), host[s.begin:s.written])
	if err := work.Run(ctx, number); err != nil {
		return err
	}
	r.device.Read(host[s.written:s.end], messages.Slice(s.written, s.end-s.written))
	return nil
}
