package fast

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/program/strided"
)

// tileLen is the usual number of elements in a tile. The registers of a loop fit into the L2 cache, and the call of a
// kernel takes a small part of its time. It is a multiple of plain.RowBlock, and of what kernel.Chain takes at once.
const tileLen = 3072

// A coder translates a group into the instructions of a loop.
type coder struct {
	group   *group
	members map[*node]bool
	values  map[*node]*value  // of the members that have been translated
	loads   map[string]*value // by the key of their view
	code    []*pending
	step    step
	periods []int // lengths of rows that tiles should not split
}

// A value is an operand whose register, if it needs one, is chosen later.
type value struct {
	operand
	lastRead      int  // the index of an instruction
	isKept        bool // from tile to tile
	isAccumulated bool // only the next link of its chain reads it, so it needs no register
}

// A pending instruction has values in place of its operands.
type pending struct {
	instruction
	result *value
	inputs []*value
	node   *node // if the instruction applies a function
	gate   *gate // if it is one; the inputs are the compared and the passed value

	isChained, continuesChain bool
}

// compileGroup returns the step that computes a group, or nil if the group stores nothing.
func compileGroup(g *group, owner *compiler) *step {
	c := coder{group: g, members: map[*node]bool{}, values: map[*node]*value{}, loads: map[string]*value{}}
	for _, n := range g.members {
		c.members[n] = true
	}
	slices.SortFunc(g.members, func(a, b *node) int { return a.results[0].id - b.results[0].id })
	for _, n := range g.members {
		if c.stores(n) {
			c.compute(n)
		}
	}
	if len(c.code) == 0 {
		return nil
	}
	c.findChains()
	c.step.reuses = c.reuses() // before an output gets a second instruction, which would hide the first
	c.emitCanonicalization()
	l := &loop{len: g.len}
	l.chooseTiles(g, c.periods)
	l.cycle = c.shortenRegisters(min(l.tile, l.len))
	l.room = c.assignRegisters(min(l.tile, l.len))
	l.code, l.cost = c.instructions(), elementCost(len(c.code))
	l.addPrefetches(c.code)
	owner.needRoom(tileRoom, l.room)
	c.step.task, c.step.once, c.step.position = l, g.once, g.position
	return &c.step
}

// stores reports whether this loop writes the result of a member to memory.
func (c *coder) stores(n *node) bool {
	return (n.results[0].stored || n.fold != nil) && n.group.root() == c.group
}

// compute returns the value of a member, and emits its instructions at the first call.
func (c *coder) compute(n *node) *value {
	if v := c.values[n]; v != nil {
		return v
	}
	t := n.results[0]
	result := &value{operand: operand{size: t.typ.Size()}}
	if c.stores(n) {
		result.memory = t
		c.step.writes = append(c.step.writes, t)
	}
	switch gates, passed := c.gatesOf(n); {
	case gates != nil:
		c.emitGates(gates, c.operand(n, passed), result)
	case n.fold != nil:
		c.emit(instruction{fold: n.fold}, result, c.operand(n, n.args[0]))
	case n.random != nil:
		for _, arg := range n.args {
			c.step.read(arg.of)
		}
		c.emit(instruction{random: n.random}, result)
	case n.code == copyCode && result.memory == nil:
		result = c.operand(n, n.args[0])
	case n.code == copyCode && !n.args[0].IsContiguous():
		c.emitLoad(result, n.args[0])
	default:
		c.emitApply(n, result)
	}
	c.values[n] = result
	return result
}

func (c *coder) emit(in instruction, result *value, inputs ...*value) {
	c.code = append(c.code, &pending{instruction: in, result: result, inputs: inputs})
}

func (c *coder) emitApply(n *node, result *value) {
	apply, scalars := vectorFuncOf(n)
	inputs := make([]*value, len(n.args))
	for i, arg := range n.args {
		if scalars.has(i) {
			inputs[i] = c.inMemory(arg)
			inputs[i].isScalar = true
		} else {
			inputs[i] = c.operand(n, arg)
		}
	}
	c.emit(instruction{apply: apply}, result, inputs...)
	c.code[len(c.code)-1].node = n
}

// operand returns the value of an operand of a member.
func (c *coder) operand(n *node, arg view) *value {
	if n.canInline(arg) && c.members[arg.of.node] {
		return c.compute(arg.of.node)
	}
	if arg.IsContiguous() {
		return c.inMemory(arg)
	}
	arg = arg.with(arg.Merged())
	key := string(appendViews(nil, []view{arg}))
	if c.loads[key] == nil {
		c.loads[key] = &value{operand: operand{size: arg.of.typ.Size()}}
		c.emitLoad(c.loads[key], arg)
	}
	return c.loads[key]
}

// inMemory returns the value that reads a view where it is.
func (c *coder) inMemory(arg view) *value {
	c.step.read(arg.of)
	size := arg.of.typ.Size()
	return &value{operand: operand{memory: arg.of, offset: arg.Offset * size, size: size}}
}

// emitLoad copies the tiles of a merged view that is not contiguous.
func (c *coder) emitLoad(result *value, arg view) {
	in := instruction{load: newMover(arg.of.typ, strided.RowMajor(arg.Dims...), arg.layout)}
	if period := arg.Len() / arg.Dims[0]; arg.Strides[0] == 0 && period <= tileLen && result.memory == nil {
		in.period, result.isKept = period, true
		c.periods = append(c.periods, period)
	} else if len(arg.Dims) > 1 {
		c.periods = append(c.periods, in.load.matrix.cols)
	}
	c.emit(in, result, c.inMemory(arg))
}

// chooseTiles divides the elements of a loop as its folds require, and if possible at multiples of the periods.
func (l *loop) chooseTiles(g *group, periods []int) {
	const (
		vector  = 32 // elements, of which the kernels for Bool prefer a multiple
		longest = tileLen * 5 / 4
	)
	unit := 1
	l.span = l.len
	if f := g.rows; f != nil {
		unit = min(f.terms, f.block)
		if f.terms > f.block {
			l.span = f.terms
		}
	}
	if g.columns != nil {
		periods = append([]int{g.columns.width}, periods...)
	}
	for _, period := range append(periods, vector) {
		if multiple := unit / gcd(unit, period); multiple*period <= longest {
			unit = multiple * period
		}
	}
	l.tile = max(tileLen/unit, 1) * unit
	l.chunk = l.tile
	if f := g.columns; f != nil {
		l.chunk = roundUp(l.tile, min(f.terms, f.block)*f.width)
		if f.terms > f.block {
			l.span = f.terms * f.width
		}
	}
}

// assignRegisters sets the operands of all instructions, and returns the size of the registers in bytes. A register is
// free again after the last read of its value.
func (c *coder) assignRegisters(tile int) (room int) {
	type kind struct{ size, cyclic int }
	kindOf := func(v *value) kind { return kind{v.size, v.cyclic} }
	free := map[kind][]int{} // offsets
	for i, p := range c.code {
		for j, input := range p.inputs {
			p.args[j] = input.operand
			if input.hasRegister() && !input.isKept && input.lastRead == i && !slices.Contains(p.inputs[:j], input) {
				free[kindOf(input)] = append(free[kindOf(input)], input.offset)
			}
		}
		switch r, offsets := p.result, free[kindOf(p.result)]; {
		case !r.hasRegister():
		case len(offsets) > 0 && !r.isKept:
			r.offset, free[kindOf(r)] = offsets[len(offsets)-1], offsets[:len(offsets)-1]
		default:
			r.offset = room
			room += roundUp(cmp.Or(r.cyclic, tile)*r.size, alignment)
		}
		p.dst = p.result.operand
	}
	return room
}

func (v *value) hasRegister() bool { return v.memory == nil && !v.isAccumulated }

// instructions returns the code of the loop, with one instruction for each chain.
func (c *coder) instructions() (code []instruction) {
	for i, p := range c.code {
		switch {
		case p.continuesChain:
			last := &code[len(code)-1]
			last.chain = p.appendLinks(last.chain, c.code[i-1].result)
		case p.isChained:
			code = append(code, instruction{chain: p.appendLinks(nil, nil)})
		default:
			code = append(code, p.instruction)
		}
	}
	return code
}

// reuses returns the results that may overwrite an operand: the loop reads each tile of the operand only where it is,
// and not after it has written that tile of the result.
func (c *coder) reuses() []reuse {
	lastRead := map[*tensor]int{}
	for i, p := range c.code {
		if p.random != nil {
			return nil
		}
		for _, input := range p.inputs {
			if t := input.memory; t != nil {
				lastRead[t] = max(lastRead[t], i)
				if p.load != nil || input.isScalar || t.len != c.group.len {
					lastRead[t] = len(c.code)
				}
			}
		}
	}
	var reuses []reuse
	for i, p := range c.code {
		for _, t := range c.step.reads {
			if p.result.memory != nil && p.fold == nil && lastRead[t] <= i && t.typ.Size() == p.result.size {
				reuses = append(reuses, reuse{p.result.memory, t})
			}
		}
	}
	return reuses
}
