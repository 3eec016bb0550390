package traced

import (
	"context"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// An area is a buffer on a device, which all graphs of a Resident share. It grows as they need it.
type area uint8

const (
	inState     area = iota // the variables, each in its own type
	inArguments             // what a Start adds to them
	inMessages              // samples, exchanges, trailers and logs; the host has a block of the same layout
	inCarried               // with the layout of Outcome.Carried
	inTerms                 // for each window, the gradient of each microbatch of a share
	inSum                   // for each window, the sum of all microbatches of a step
	inTotals                // for each window, the integers of a share
	areas
)

// sizes has the bytes of each area.
type sizes [areas]int

// A place is where an array of a graph lies.
type place struct {
	area   area
	offset int // in bytes; among the terms, the row

	window int // only among the terms
}

// mostGraphs bounds the compiled graphs that a Resident keeps for a feed with many shapes.
const mostGraphs = 512

type deviceMemory struct {
	buffers [areas]device.Buffer

	variables layout // of inState
	arguments layout // of inArguments: a slot for each variable that a Start may replace, and then isFirstSlot
	windows   []int  // the byte at which each window begins in a row of float32, and then the end

	graphs  []*graph // the most recently used is the last
	summers map[summerKey]device.Summer
}

func newDeviceMemory(p *Program) (m deviceMemory) {
	var shapes []program.Shape
	for _, v := range p.variables {
		shapes = append(shapes, v.deviceShape())
	}
	m.variables, m.arguments = newLayout(shapes), newLayout(append(slices.Clip(shapes), program.Bool.Of()))
	m.arguments.place(m.isFirstSlot())
	for i, v := range p.variables {
		m.variables.place(i)
		if v.IsLearningRate || v.Role == program.Metric {
			m.arguments.place(i)
		}
	}
	m.windows, m.summers = []int{0}, map[summerKey]device.Summer{}
	for i, w := range p.Windows {
		m.windows = append(m.windows, m.windows[i]+4*w.rowLen())
	}
	return m
}

// isFirstSlot returns the argument that says whether Start.Initial is set.
func (m *deviceMemory) isFirstSlot() int { return len(m.variables.shapes) }

func (w Window) rowLen() int { return device.Window{Lo: w.Lo, Hi: w.Hi}.RowLen() }

// rowBytes returns the size of a gradient.
func (m *deviceMemory) rowBytes() int { return m.windows[len(m.windows)-1] }

// leastSizes returns the areas that every step needs.
func (m *deviceMemory) leastSizes() sizes {
	return sizes{inState: int(m.variables.bytes), inArguments: int(m.arguments.bytes), inSum: m.rowBytes()}
}

func (s sizes) max(other sizes) sizes {
	for a := range s {
		s[a] = max(s[a], other[a])
	}
	return s
}

// variable returns the memory of a variable. That of a packed one ends with the same zeros as in a vector.
func (r *Resident) variable(i int) device.Buffer {
	bytes := r.variables.shapes[i].Bytes()
	if v := &r.program.variables[i]; v.Storage == program.Packed {
		bytes = 4 * v.len
	}
	return r.buffers[inState].Slice(int(r.variables.offsets[i]), bytes)
}

// window returns the rows of a window in an area whose elements have some size, from one of them on.
func (m *deviceMemory) window(a area, size, window, firstRow int) device.Buffer {
	scale := size / 4
	rows, row := m.buffers[a].Bytes/m.rowBytes()/scale, scale*(m.windows[window+1]-m.windows[window])
	return m.buffers[a].Slice(scale*rows*m.windows[window]+firstRow*row, (rows-firstRow)*row)
}

// reserve grows the areas. It fails with the whole size if they do not fit beside the temporary values of some graphs.
// An area that grows loses its contents.
func (r *Resident) reserve(wanted sizes, graphs ...*graph) error {
	var more int64
	var plans []device.Plan
	for _, g := range graphs {
		wanted = wanted.max(g.sizes)
		if len(g.works) == 0 {
			plans = append(plans, g.plan)
		}
	}
	wanted = wanted.max(r.leastSizes())
	for a, bytes := range wanted {
		more += int64(max(0, bytes-r.buffers[a].Bytes))
	}
	if more == 0 && plans == nil {
		return nil
	}
	if err := r.device.Reserve(more, plans...); err != nil || more == 0 {
		return err
	}
	r.unbind()
	for a, bytes := range wanted {
		if bytes <= r.buffers[a].Bytes {
			continue
		}
		r.device.Free(r.buffers[a])
		var err error
		if r.buffers[a], err = r.device.Alloc(bytes); err != nil {
			return err
		}
	}
	return nil
}

// unbind closes all that has the address of an area that may move.
func (m *deviceMemory) unbind() {
	for _, g := range m.graphs {
		g.unbind()
	}
	for _, s := range m.summers {
		s.Close()
	}
	clear(m.summers)
}

func (g *graph) unbind() {
	for _, w := range g.works {
		w.Close()
	}
	clear(g.works)
}

// work returns the work of a graph whose microbatches have the rows from one on.
func (m *deviceMemory) work(g *graph, firstRow int) (_ device.Work, err error) {
	if g.works[firstRow] != nil {
		return g.works[firstRow], nil
	}
	buffers := make([]device.Buffer, len(g.places))
	for i, p := range g.places {
		if p.area == inTerms {
			buffers[i] = m.window(inTerms, 4, p.window, firstRow+p.offset)
		} else {
			buffers[i] = m.buffers[p.area].Slice(p.offset, g.Places[i].Size())
		}
	}
	w, err := g.plan.Bind(buffers)
	if err == nil {
		g.works[firstRow] = w
	}
	return w, err
}

// compiled returns the graph of a key. The caller must not hold the lock, since a compilation takes seconds.
func (r *Resident) compiled(ctx context.Context, key graphKey, progress func()) (*graph, error) {
	r.mu.Lock()
	if i := slices.IndexFunc(r.graphs, func(g *graph) bool { return g.equal(key) }); i >= 0 {
		defer r.mu.Unlock()
		g := r.graphs[i]
		r.graphs = append(slices.Delete(r.graphs, i, i+1), g)
		return g, nil
	}
	r.mu.Unlock()

	g, err := r.build(key)
	if err == nil {
		g.plan, err = r.device.Compile(ctx, &g.Graph, progress)
	}
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.graphs = append(r.graphs, g)
	return g, nil
}

// dropOldGraphs drops the graphs beyond their bound, and those of dropped steps. None may be in use.
func (m *deviceMemory) dropOldGraphs() {
	old := slices.Clone(m.graphs[:max(0, len(m.graphs)-mostGraphs)])
	isDropped := func(s *Step) bool { return s.isDropped.Load() }
	m.dropGraphs(func(g *graph) bool { return slices.Contains(old, g) || slices.ContainsFunc(g.steps, isDropped) })
}

func (m *deviceMemory) dropGraphs(isUnwanted func(*graph) bool) {
	m.graphs = slices.DeleteFunc(m.graphs, func(g *graph) bool {
		if !isUnwanted(g) {
			return false
		}
		g.unbind()
		g.plan.Close()
		return true
	})
}

// writeArguments gives the device what a Start adds to the state.
func (r *Resident) writeArguments(start Start) {
	block, slots := make([]float32, r.arguments.bytes/4), make([]program.Tensor, len(r.arguments.shapes))
	r.arguments.bind(slots, block)
	end := r.arguments.size(r.isFirstSlot())
	set := func(slot int, t program.Tensor) {
		copy(slots[slot].Data, t.Data)
		end = max(end, r.arguments.offsets[slot]+r.arguments.size(slot))
	}
	if start.Initial != nil {
		set(r.isFirstSlot(), program.Tensor{Data: []byte{1}})
	}
	for i := range r.program.variables {
		if v := &r.program.variables[i]; v.IsLearningRate {
			set(i, program.TensorFrom(v.Shape, start.Rate))
		} else if v.Role == program.Metric && start.Initial != nil {
			set(i, v.load(v.of(State{Others: start.Initial})))
		}
	}
	r.device.Write(r.buffers[inArguments], tensors.Bytes(block)[:end])
}

// DeviceBytes returns the memory of a device that computes all microbatches of a full training batch. scratch returns
// that of a graph's temporary values.
func (p *Program) DeviceBytes(scratch func(*device.Graph) (int64, error)) (bytes int64, err error) {
	r := NewResident(p, nil, Checksummer{})
	share := Share{Lead: p.Main, IsWhole: true}
	for i := range p.Main.Microbatches() {
		share.Units = append(share.Units, Unit{p.Main, i})
	}
	var areas sizes
	var temporary int64
	for _, key := range append(share.keys(), updateKeys(p.Main)...) {
		g, err := r.build(key)
		if err != nil {
			return 0, err
		}
		own, err := scratch(&g.Graph)
		if err != nil {
			return 0, err
		}
		areas, temporary = areas.max(g.sizes), max(temporary, own)
	}
	for _, size := range areas.max(r.leastSizes()) {
		bytes += int64(size)
	}
	return bytes + temporary, nil
}
