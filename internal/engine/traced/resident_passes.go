package traced

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/divide"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/rng"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// A Share is some microbatches that a device computes together.
type Share struct {
	Start Start
	Units []Unit
	// Lead is the step that has the update, or nil if none follows.
	Lead *Step
	// IsWhole says that Units has all microbatches in their order. The device then computes the exchanges itself.
	IsWhole bool
}

// A Unit is a microbatch of a step.
type Unit struct {
	Step  *Step
	Index int
}

// groups joins the units that run the same functions.
func (s Share) groups() (groups []group) {
	for _, u := range s.Units {
		variant := u.Step.plan.Microbatches[u.Index].Variant
		if n := len(groups); n > 0 && groups[n-1].admits(u.Step, variant) {
			groups[n-1].copies++
		} else {
			groups = append(groups, group{u.Step, variant, 1})
		}
	}
	return groups
}

// mostStacked bounds the elements of a value in all microbatches of a group. A device may have indices of 32 bits, and
// Winograd's algorithm needs tensors that are some times as large.
const mostStacked = 1 << 29

func (g group) admits(s *Step, variant int) bool {
	return g.step == s && g.variant == variant && g.copies < mostStacked/s.largestLocal
}

// largestValue returns the most elements of a value that a microbatch computes, and at least 1.
func largestValue(plan *divide.Plan) int {
	largest := 1
	for _, stage := range plan.Stages {
		for _, call := range stage.Compute {
			for _, shape := range call.Function.Shapes() {
				largest = max(largest, shape.Len())
			}
		}
	}
	return largest
}

// keys returns the graphs of a share. Pooled batches of different shapes have one each if no exchange ties them
// together, since a feed seldom repeats a combination of shapes.
func (s Share) keys() (keys []graphKey) {
	key := graphKey{groups: s.groups()}
	if s.Lead != nil && s.Lead.carried > 0 {
		key.step = s.Lead
	}
	steps := key.stepsOf()
	if len(steps) == 0 {
		return nil
	}
	if hasExchanges := len(steps[0].Exchanges) > 0; hasExchanges || len(steps) == 1 {
		key.isCut = hasExchanges && !s.IsWhole
		return []graphKey{key}
	}
	for _, g := range key.groups {
		keys = append(keys, slices.Repeat([]graphKey{{groups: []group{{g.step, g.variant, 1}}}}, g.copies)...)
	}
	if key.step != nil {
		keys = append(keys, graphKey{step: key.step})
	}
	return keys
}

// Passes computes one Share at a time. Its zero value is ready to use.
type Passes struct {
	// Units has a Pass for each unit, through which the caller loads its samples, and gets its parts and its trailer.
	Units []Pass

	resident *Resident
	share    Share
	runs     []boundGraph
	next     int       // the section that runs next
	block    []float32 // of the messages of all runs
}

// A boundGraph is a graph with the host's side of its messages.
type boundGraph struct {
	*graph
	firstRow int
	block    []float32
}

// Begin moves the state to the device, and compiles what the share and its update need. It calls progress as
// device.Device.Compile does.
func (p *Passes) Begin(ctx context.Context, r *Resident, s Share, progress func()) error {
	r.mu.Lock()
	r.dropOldGraphs()
	r.mu.Unlock()
	p.resident, p.share, p.runs, p.next = r, s, p.runs[:0], 0
	var graphs []*graph
	var messageBytes int64
	for _, key := range s.keys() {
		g, err := r.compiled(ctx, key, progress)
		if err != nil {
			return err
		}
		graphs, p.runs = append(graphs, g), append(p.runs, boundGraph{graph: g})
		messageBytes += int64(g.sizes[inMessages])
	}
	if s.Lead != nil {
		update, err := r.updateGraphs(ctx, s.Lead, progress)
		if err != nil {
			return err
		}
		graphs = append(graphs, update...)
	}
	p.block = grow(p.block, messageBytes)
	p.bindUnits()

	var wanted sizes
	if p.hasGradients() {
		wanted[inTerms] = len(s.Units) * r.rowBytes()
	}
	if p.hasGradients() && s.Lead != nil && !s.IsWhole {
		wanted[inTotals] = 2 * r.rowBytes()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.reserve(wanted, graphs...) != nil { // the kernels and constants of other shapes may make room
		r.dropGraphs(func(g *graph) bool { return !slices.Contains(graphs, g) })
		if err := r.reserve(wanted, graphs...); err != nil {
			return err
		}
	}
	if err := r.holdFrozen(s.Start.Frozen); err != nil {
		return err
	}
	return r.hold(s.Start.State)
}

func (p *Passes) hasGradients() bool {
	return len(p.share.Units) > 0 && p.share.Units[0].Step.Kind == program.Train
}

// bindUnits gives the runs their blocks, and lets the slots of each unit's pass lie there.
func (p *Passes) bindUnits() {
	p.Units = slices.Grow(p.Units[:0], len(p.share.Units))[:len(p.share.Units)]
	rest, row := p.block, 0
	for i := range p.runs {
		r := &p.runs[i]
		r.firstRow, r.block, rest = row, rest[:r.sizes[inMessages]/4], rest[r.sizes[inMessages]/4:]
		for k, g := range r.groups {
			shapes := g.step.plan.Local[g.variant]
			for number := range g.copies {
				pass := &p.Units[row]
				pass.slots = slices.Grow(pass.slots[:0], len(shapes))[:len(shapes)]
				for slot, offset := range r.locals[k] {
					pass.slots[slot] = placed{shapes[slot], offset + number*shapes[slot].Bytes()}.in(r.block)
				}
				pass.setMicrobatch(g.step, p.share.Units[row].Index)
				row++
			}
		}
	}
}

// Sections returns how many calls of Compute the share needs: one, or one for each stage if the caller makes the
// exchanges.
func (p *Passes) Sections() int {
	if len(p.runs) == 0 {
		return 1
	}
	return len(p.runs[0].sections)
}

// Done returns the number of these calls so far.
func (p *Passes) Done() int { return p.next }

// Compute runs the next section, given the exchanges before it. The units then have their parts of the next exchange.
// After the last section, Finish has to follow.
func (p *Passes) Compute(ctx context.Context, received Received) error {
	r, section := p.resident, p.next
	r.mu.Lock()
	defer r.mu.Unlock()
	p.next++
	if section == 0 {
		r.writeArguments(p.share.Start)
	}
	for _, run := range p.runs {
		if section > 0 {
			run.receive(section-1, received)
		}
		err := r.runSection(ctx, run.graph, run.firstRow, section, run.block)
		if errors.Is(err, plain.ErrBound) {
			err = ErrBound
		}
		if err != nil {
			return cmp.Or(r.device.Wait(), err) // no copy may be pending when the next share uses the block
		}
	}
	if p.next == p.Sections() {
		return nil
	}
	return r.device.Wait()
}

// receive writes the result of an exchange to the messages.
func (r boundGraph) receive(exchange int, received Received) {
	s, next := r.steps[0], r.sections[exchange+1]
	clear(r.block[next.begin/4 : next.written/4])
	slots, sent := make([]program.Tensor, len(s.plan.Shared)), s.plan.Stages[exchange].Exchange
	for _, t := range transfersOf(sent) {
		slots[t.Whole] = placed{s.plan.Shared[t.Whole], int(r.wholes.offsets[t.Whole])}.in(r.block)
	}
	totals, gathered := received(exchange)
	unpackSums(slots, sent.Sums, totals)
	s.unpackGathers(slots, sent.Gathers, gathered)
}

// A Summing says how the gradients of a share are added.
type Summing struct {
	Exponents     []int16 // of each window
	Bits          int     // as in device.Sum
	QuantizedBits int     // 0 if nothing is quantized
	Noise         []rng.Stream

	// Totals receives the integers of a share that is not whole. The sum of a whole one stays on the device.
	Totals []float64
}

type summerKey struct {
	terms, bits, quantizedBits int
	isWhole                    bool
}

// Finish sums the gradients unless sum is nil, and waits for the trailers. It also computes the checksums of some parts
// of the state, so that these cover what the passes have read, and Resident.Checksums need not wait.
func (p *Passes) Finish(sum *Summing, watched [][]float32) (report *device.Report, err error) {
	r := p.resident
	r.mu.Lock()
	defer r.mu.Unlock()
	if sum != nil {
		summer, err := r.summer(summerKey{len(p.Units), sum.Bits, sum.QuantizedBits, p.share.IsWhole})
		if err != nil {
			return nil, err
		}
		report = summer.Run(sum.Exponents, sum.Noise)
		for i := 0; i < len(r.program.Windows) && !p.share.IsWhole; i++ {
			w := r.program.Windows[i]
			r.device.Read(tensors.Bytes(sum.Totals[w.Lo:w.Hi]), r.window(inTotals, 8, i, 0))
		}
	}
	if watched != nil {
		r.forgetSums()
		if _, err := r.requestSums(watched); err != nil {
			return nil, err
		}
	}
	return report, r.device.Wait()
}

func (r *Resident) summer(key summerKey) (device.Summer, error) {
	if r.summers[key] != nil {
		return r.summers[key], nil
	}
	sum := device.Sum{Terms: key.terms, Bits: key.bits, QuantizedBits: key.quantizedBits, IsWhole: key.isWhole}
	for i, w := range r.program.Windows {
		own := device.Window{Lo: w.Lo, Hi: w.Hi, IsQuantized: w.IsPooledGradient && key.quantizedBits > 0}
		own.Terms, own.Result = r.window(inTerms, 4, i, 0), r.window(inSum, 4, i, 0)
		if !key.isWhole {
			own.Result = r.window(inTotals, 8, i, 0)
		}
		sum.Windows = append(sum.Windows, own)
	}
	summer, err := r.device.NewSum(sum)
	if err == nil {
		r.summers[key] = summer
	}
	return summer, err
}

// Carried returns the carried values of the share's lead.
func (p *Passes) Carried() ([]float32, error) {
	p.resident.mu.Lock()
	defer p.resident.mu.Unlock()
	return p.resident.readCarried(p.share.Lead)
}

// ReadGradient fills a vector with the gradient of a unit, after the last section.
func (p *Passes) ReadGradient(unit int, gradient []float32) error {
	return p.copyGradient(unit, gradient, p.resident.device.Read)
}

// WriteGradient replaces the gradient of a unit, for tests of faults.
func (p *Passes) WriteGradient(unit int, gradient []float32) error {
	return p.copyGradient(unit, gradient, func(data []byte, to device.Buffer) { p.resident.device.Write(to, data) })
}

func (p *Passes) copyGradient(unit int, gradient []float32, transfer func([]byte, device.Buffer)) error {
	r := p.resident
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, w := range r.program.Windows {
		transfer(tensors.Bytes(gradient[w.Lo:w.Hi]), r.window(inTerms, 4, i, unit))
	}
	return r.device.Wait()
}
