package gpu

import "slices"

// A space is a memory in which tensors lie.
type space uint8

const (
	inArena space = iota
	inConstants
	inPlace  // of the graph
	inLaunch // a counter is an argument, and has no memory
)

const (
	// alignment is that of each tensor. It also pads the last quad.
	alignment = 256

	// A kernel must wait for the earlier users of its memory. So that kernels can overlap, freed memory stays unused
	// for slack launches, and tensors below smallBytes are never replaced.
	slack      = 32
	smallBytes = 1 << 16
)

func (t *tensor) alignedBytes() int { return ceilDiv(max(t.bytes(), 1), alignment) * alignment }

// roots returns the tensors whose memory a group uses, also in its bodies.
func (g *group) roots() (roots []*tensor) {
	for inner := range allGroups([]*group{g}) {
		roots = append(roots, inner.args...)
		if c := inner.control(); c != nil && c.flag != nil {
			roots = append(roots, c.flag.root())
		}
	}
	return roots
}

// place gives each constant and each temporary tensor an offset.
func (p *Code) place(options Tuning) {
	groups, lastUse := slices.Concat(p.sections...), map[*tensor]int{}
	for i, g := range groups {
		for _, t := range g.roots() {
			lastUse[t] = i
		}
	}
	delay, leastFreed := slack, smallBytes
	if options.IsSmall {
		delay, leastFreed = 0, 0
	}

	var memory arena
	isPlaced, freed := map[*tensor]bool{}, make([][]*tensor, len(groups)+delay)
	for i, g := range groups {
		for _, t := range g.roots() {
			switch {
			case isPlaced[t] || t.space == inPlace || t.space == inLaunch:
			case t.data != nil:
				t.space, t.offset, p.constants = inConstants, p.ConstantBytes, append(p.constants, t)
				p.ConstantBytes += t.alignedBytes()
			case t.alignedBytes() < leastFreed:
				memory.grow(t)
			default:
				memory.allocate(t)
				freed[lastUse[t]+delay] = append(freed[lastUse[t]+delay], t)
			}
			isPlaced[t] = true
		}
		for _, t := range freed[i] {
			memory.free(t)
		}
	}
	p.ArenaBytes = memory.bytes
}

// An arena is the memory of temporary tensors, while they are placed.
type arena struct {
	bytes int
	gaps  []gap // by offset
}

// A gap is a free range, which a dead tensor has had.
type gap struct {
	offset, end int
	dead        *tensor
}

// grow places a tensor at the end.
func (a *arena) grow(t *tensor) { t.offset, a.bytes = a.bytes, a.bytes+t.alignedBytes() }

// allocate places a tensor in the shortest run of neighboring gaps that can hold it, if there is one.
func (a *arena) allocate(t *tensor) {
	best, bestBytes := -1, 0
	for first, last := 0, 0; first < len(a.gaps); first = last + 1 {
		for last = first; last+1 < len(a.gaps) && a.gaps[last].end == a.gaps[last+1].offset; {
			last++
		}
		bytes := a.gaps[last].end - a.gaps[first].offset
		if bytes >= t.alignedBytes() && (best < 0 || bytes < bestBytes) {
			best, bestBytes = first, bytes
		}
	}
	if best < 0 {
		a.grow(t)
		return
	}
	t.offset = a.gaps[best].offset
	for end := t.offset + t.alignedBytes(); best < len(a.gaps) && a.gaps[best].offset < end; {
		t.replaces = append(t.replaces, a.gaps[best].dead)
		a.gaps[best].offset = end
		if end >= a.gaps[best].end {
			a.gaps = slices.Delete(a.gaps, best, best+1)
		}
	}
}

func (a *arena) free(t *tensor) {
	i, _ := slices.BinarySearchFunc(a.gaps, t.offset, func(g gap, offset int) int { return g.offset - offset })
	a.gaps = slices.Insert(a.gaps, i, gap{t.offset, t.offset + t.alignedBytes(), t})
}
