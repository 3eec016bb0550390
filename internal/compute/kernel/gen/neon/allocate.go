package main

import (
	"errors"
	"maps"
	"slices"
)

// allocate returns the code with real registers, by Chaitin's method without spilling ("Register allocation via coloring", 1981).
func allocate(code []instruction) ([]instruction, error) {
	blocks := basicBlocks(code)
	findLive(blocks)
	if len(blocks[0].live) > 0 {
		return nil, errors.New("a register is read before it is set")
	}
	deleteUnused(blocks)
	splitVariables(blocks)
	for {
		findLive(blocks)
		if g := interference(blocks); !g.coalesce(blocks) {
			return g.color(blocks)
		}
	}
}

type set map[register]bool

// block is a sequence of instructions that is entered at its beginning and left at its end.
type block struct {
	code []instruction
	next []*block
	live set // at the beginning: the registers whose contents will be needed
}

func basicBlocks(code []instruction) []*block {
	var blocks []*block
	labels := map[string]*block{}
	for i, in := range code {
		if i == 0 || in.flow == target || code[i-1].flow > target {
			blocks = append(blocks, &block{})
		}
		b := blocks[len(blocks)-1]
		b.code = append(b.code, in)
		if in.flow == target {
			labels[in.label] = b
		}
	}
	for i, b := range blocks {
		last := b.code[len(b.code)-1]
		if last.flow == jump || last.flow == branch {
			b.next = append(b.next, labels[last.label])
		}
		if last.flow != jump && last.flow != leave {
			b.next = append(b.next, blocks[i+1])
		}
	}
	return blocks
}

// backward visits the instructions of a block that are needed, the last one first, with the registers that are live after each. It
// returns those that are live at the beginning.
func (b *block) backward(visit func(in instruction, live set)) set {
	live := set{}
	for _, next := range b.next {
		maps.Copy(live, next.live)
	}
	for _, in := range slices.Backward(b.code) {
		needed := in.effect
		for i, r := range in.registers {
			needed = needed || in.roles[i] != 'r' && live[r]
		}
		if !needed {
			continue
		}
		visit(in, live)
		for i, r := range in.registers {
			if in.roles[i] == 'w' {
				delete(live, r)
			}
		}
		for i, r := range in.registers {
			if in.roles[i] != 'w' {
				live[r] = true
			}
		}
	}
	return live
}

func findLive(blocks []*block) {
	for _, b := range blocks {
		b.live = nil
	}
	for grown := true; grown; {
		grown = false
		for _, b := range slices.Backward(blocks) {
			live := b.backward(func(instruction, set) {})
			grown = grown || len(live) > len(b.live)
			b.live = live
		}
	}
}

func deleteUnused(blocks []*block) {
	for _, b := range blocks {
		var needed []instruction
		b.backward(func(in instruction, _ set) { needed = append(needed, in) })
		slices.Reverse(needed)
		b.code = needed
	}
}

// aliases are registers that have been merged into others.
type aliases map[register]register

func (a aliases) find(r register) register {
	if into, ok := a[r]; ok {
		a[r] = a.find(into)
		return a[r]
	}
	return r
}

// apply replaces the merged registers, and deletes the moves of a register to itself.
func (a aliases) apply(blocks []*block) {
	for _, b := range blocks {
		for _, in := range b.code {
			for i, r := range in.registers {
				in.registers[i] = a.find(r)
			}
		}
		b.code = slices.DeleteFunc(b.code, instruction.isIdle)
	}
}

func (in instruction) isIdle() bool { return in.isMove() && in.registers[0] == in.registers[1] }

// splitVariables gives the unrelated uses of a register different names, which undoes the allocation for x86.
func splitVariables(blocks []*block) {
	count := 0
	fresh := func(like register) register {
		count++
		return newRegister(count, like.vector())
	}
	entries := map[*block]map[register]register{}
	for _, b := range blocks {
		entries[b] = map[register]register{}
		for _, r := range slices.Sorted(maps.Keys(b.live)) {
			entries[b][r] = fresh(r)
		}
	}
	same := aliases{}
	for _, b := range blocks {
		names := maps.Clone(entries[b])
		for _, in := range b.code {
			for i, r := range in.registers { // an instruction never has one register in two roles
				if in.roles[i] == 'w' {
					names[r] = fresh(r)
				}
				in.registers[i] = names[r]
			}
		}
		for _, next := range b.next {
			for r, name := range entries[next] {
				if x, y := same.find(name), same.find(names[r]); x != y {
					same[max(x, y)] = min(x, y)
				}
			}
		}
	}
	same.apply(blocks)
}

// graph says which virtual registers cannot share a real one.
type graph struct {
	neighbors map[register]set
	numbers   map[register]int // of the real registers, as far as they are chosen
}

func (g graph) connect(a, b register) {
	for _, edge := range [][2]register{{a, b}, {b, a}} {
		if g.neighbors[edge[0]] == nil {
			g.neighbors[edge[0]] = set{}
		}
		g.neighbors[edge[0]][edge[1]] = true
	}
}

func interference(blocks []*block) graph {
	g := graph{map[register]set{}, map[register]int{}}
	for _, b := range blocks {
		b.backward(func(in instruction, live set) {
			for i, r := range in.registers {
				if in.fixed != nil {
					g.numbers[r] = in.fixed[i]
				}
				if in.roles[i] == 'r' {
					continue
				}
				if i > 0 && in.roles[i-1] == 'w' { // the results of a pair differ even if one is not needed
					g.connect(r, in.registers[i-1])
				}
				for other := range live {
					if other != r && other.vector() == r.vector() && !(in.isMove() && other == in.registers[0]) {
						g.connect(r, other)
					}
				}
			}
		})
	}
	return g
}

// coalesce merges the two registers of each move if they can share a real one, and reports whether any could.
func (g graph) coalesce(blocks []*block) bool {
	merged := aliases{}
	for _, b := range blocks {
		for _, in := range b.code {
			if !in.isMove() {
				continue
			}
			from, to := merged.find(in.registers[0]), merged.find(in.registers[1])
			_, fixedFrom := g.numbers[from]
			_, fixedTo := g.numbers[to]
			if from == to || fixedFrom || fixedTo || g.neighbors[from][to] {
				continue
			}
			if len(g.neighbors[from]) > len(g.neighbors[to]) {
				from, to = to, from
			}
			merged[from] = to
			for other := range g.neighbors[from] {
				g.connect(to, merged.find(other))
			}
		}
	}
	merged.apply(blocks)
	return len(merged) > 0
}

// usable reports whether a function may change a register. R16 and R17 belong to the linker, R18 to the operating system, and R27 to
// R31 to Go.
func usable(number int, vector bool) bool { return vector || number < 16 || 18 < number && number < 27 }

// color assigns real registers in the order in which the virtual ones appear: that of the other end of a move if it is free, or
// else the lowest.
func (g graph) color(blocks []*block) ([]instruction, error) {
	var code []instruction
	partners := map[register][]register{}
	for _, b := range blocks {
		for _, in := range b.code {
			code = append(code, in)
			if in.isMove() {
				from, to := in.registers[0], in.registers[1]
				partners[from], partners[to] = append(partners[from], to), append(partners[to], from)
			}
		}
	}
	for _, in := range code {
		for i, r := range in.registers {
			if _, ok := g.numbers[r]; !ok && !g.choose(r, partners[r]) {
				return nil, errors.New("too few registers at " + in.text)
			}
			in.registers[i] = newRegister(g.numbers[r], r.vector())
		}
	}
	return slices.DeleteFunc(code, instruction.isIdle), nil
}

// choose assigns a real register, and reports whether one is free.
func (g graph) choose(r register, partners []register) bool {
	var taken [32]bool
	for other := range g.neighbors[r] {
		if number, ok := g.numbers[other]; ok {
			taken[number] = true
		}
	}
	for _, other := range partners {
		if number, ok := g.numbers[other]; ok && !taken[number] {
			g.numbers[r] = number
			return true
		}
	}
	for number := range taken {
		if !taken[number] && usable(number, r.vector()) {
			g.numbers[r] = number
			return true
		}
	}
	return false
}
