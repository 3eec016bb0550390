package gpu

import (
	"cmp"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// The costs, in simple instructions for one element, that decide what a kernel computes.
const (
	mostRepeated     = 4   // of a formula without loads that is evaluated wherever it is read
	mostRecomputed   = 16  // of a formula that several kernels evaluate
	mostAfterProduct = 6   // its code is repeated for each result of a thread
	mostInSmallFold  = 24  // a fold has few threads, and each has 64 elements
	mostInKernel     = 200 // unless the kernel has one formula
	mostArgs         = 64  // loads of a formula, or members of a group
)

// mostBundled is the greatest span of unrelated tensors that share a kernel. A launch takes longer than their work.
const mostBundled = 1 << 15

// A group is what one kernel computes: tensors of one span, each of which reads the others only at its own position.
type group struct {
	members []*tensor
	leader  *tensor // its product, task or control, or its first fold; nil if it has only formulas
	reads   []read

	span, cost, phase int
	isSerial          bool
	position          int  // in the order of launches
	isClosed          bool // another group reads it, so it cannot move to a later position

	code            string
	kernel          int // the index of code in the plan
	blocks, threads int
	sharedBytes     int
	args            []*tensor // roots
	tile            Tile
}

// A read says that a kernel loads a stored tensor.
type read struct {
	of        *tensor
	isAligned bool
}

func (g *group) control() *control {
	if g.leader == nil {
		return nil
	}
	return g.leader.control
}

func (g *group) folds() []*tensor {
	return slices.DeleteFunc(slices.Clone(g.members), func(t *tensor) bool { return t.fold == nil })
}

func (g *group) writes(root *tensor) bool {
	return slices.ContainsFunc(g.members, func(t *tensor) bool { return t.escapes && t.root() == root })
}

// inlined returns the stored tensors that a kernel loads to compute t, and the cost of the formulas between them.
func (t *tensor) inlined() (reads []read, cost int) {
	isSeen := map[read]bool{}
	var visit func(t *tensor, isAligned bool)
	visit = func(t *tensor, isAligned bool) {
		cost += t.cost
		for _, arg := range t.args {
			r := read{arg.of, isAligned && arg.use == aligned}
			switch {
			case isSeen[r]:
			case r.of.isStored:
				reads = append(reads, r)
			default:
				visit(r.of, r.isAligned)
			}
			isSeen[r] = true
		}
	}
	visit(t, true)
	return reads, cost
}

// finish writes some values to the targets, and returns the kernels of the graph in their order. writers are
// further tensors that the graph has to compute.
func (g *graph) finish(values, targets []view, writers ...*tensor) []*group {
	for i, v := range values {
		if t := g.write(v.spread(targets[i].copies()), targets[i].of, values); t != nil {
			t.pin().escapes, writers = true, append(writers, t)
		}
	}
	groups := fuse(g.chooseStored(writers), g.bundles)

	// A writer whose target is still needed keeps its own memory, and is copied at the end.
	lastRead := map[*tensor]int{}
	for _, own := range groups {
		for _, r := range own.reads {
			end := 2 * own.position
			if !r.isAligned {
				end++
			}
			lastRead[r.of] = max(lastRead[r.of], end)
		}
	}
	for _, t := range writers {
		if t.target != nil && lastRead[t.target] > 2*t.group.position {
			late := g.copy(t.as(t.len)).pin()
			late.home, late.escapes = t.target, true
			late.group = &group{members: []*tensor{late}, span: t.len, phase: g.phase}
			groups = append(groups, late.group)
		} else if t.target != nil {
			t.home = t.target
		}
	}
	return groups
}

// write returns the tensor that gives the target the elements of v, or nil if it has them.
func (g *graph) write(v view, target *tensor, all []view) *tensor {
	if v.Len() == 0 || v.of == target && v.isWhole() {
		return nil
	}
	if t := v.of; t.patch != nil && v.isWhole() && t.home.isCopyOf(target) && g.uses(target, all) == 1 {
		t.home, t.args[0].of = target, target
		return t
	}
	t := g.copy(v)
	t.target = target
	return t
}

func (t *tensor) isCopyOf(other *tensor) bool {
	return len(t.args) == 1 && t.args[0].of == other && t.args[0].use == aligned
}

// uses counts the readers of a tensor.
func (g *graph) uses(t *tensor, outputs []view) (n int) {
	views := slices.Clone(outputs)
	for _, reader := range g.tensors {
		for _, arg := range reader.args {
			views = append(views, arg.view)
		}
	}
	return len(slices.DeleteFunc(views, func(v view) bool { return v.of != t }))
}

// withCanonicalNaNs returns v as an output of a run.
func (g *graph) withCanonicalNaNs(v view) view {
	if !v.of.typ.IsFloat() || v.Len() == 0 {
		return v
	}
	return g.mapped(v.of.typ, 1, []view{v}, func(x []ptx.Value) ptx.Value { return canonical(x[0]) })
}

// chooseStored decides which formulas are stored, and returns the stored tensors that the outputs need.
//
// A first pass stores each formula that would be evaluated more than once. A second takes back those that are cheaper
// to evaluate again than to write and read, such as a normalized activation.
func (g *graph) chooseStored(outputs []*tensor) (stored []*tensor) {
	// An evaluation is a kernel's visit of a tensor. Aligned operands continue it, and others begin a new one.
	evaluations, isRepeated, count := map[*tensor][]int{}, map[*tensor]bool{}, 0
	fresh := func() []int {
		count++
		return []int{count}
	}
	for _, t := range outputs {
		evaluations[t] = fresh()
	}
	for _, t := range slices.Backward(g.tensors) {
		if t.control != nil && t.control.canFail() {
			evaluations[t] = fresh()
		}
		own := evaluations[t]
		if own == nil || t.isLiteral {
			continue
		}
		if t.isStored = t.isStored || len(own) > 1 || isRepeated[t]; t.isStored {
			own = fresh()
		}
		for _, arg := range t.args {
			visit := own
			if arg.use != aligned {
				visit = fresh()
			}
			if !slices.Contains(evaluations[arg.of], visit[0]) {
				evaluations[arg.of] = append(evaluations[arg.of], visit[0])
			}
			isRepeated[arg.of] = isRepeated[arg.of] || arg.use == repeated
		}
	}

	for _, t := range g.tensors {
		if evaluations[t] != nil && t.formula != nil && !t.isPinned && !t.isLiteral {
			t.isStored = t.shouldBeStored(len(evaluations[t]), isRepeated[t])
		}
		if t.fold != nil && evaluations[t] != nil {
			if _, cost := t.inlined(); cost > mostInFold(t.span()) {
				t.args[0].of.isStored = true
			}
		}
	}
	isAbsent := func(t *tensor) bool { return evaluations[t] == nil || !t.isStored }
	return slices.DeleteFunc(slices.Clone(g.tensors), isAbsent)
}

func mostInFold(span int) int {
	if span < 1<<22 {
		return mostInSmallFold
	}
	return mostInKernel
}

func (t *tensor) shouldBeStored(evaluations int, isRepeated bool) bool {
	reads, cost := t.inlined()
	loaded := 0
	for _, r := range reads {
		loaded += min(r.of.len, t.len) * r.of.typ.Size()
	}
	switch {
	case cost == 0 || len(reads) == 0 && cost <= mostRepeated:
		return false
	case isRepeated || len(reads) > mostArgs/2 || cost > 20*mostInKernel:
		return true
	case evaluations == 1:
		return false
	}
	return cost > mostRecomputed || (evaluations-1)*loaded > (evaluations+1)*t.bytes()
}

// fuse divides stored tensors among groups. A tensor joins a group that computes one of its operands, or loads one.
// With bundles, the latest group of its span will do too.
func fuse(stored []*tensor, bundles bool) (groups []*group) {
	readers, latest := map[*tensor][]*group{}, map[int]*group{}
	for position, t := range stored {
		if t.resultOf != nil {
			t.group = t.resultOf.group
			continue
		}
		reads, cost := t.inlined()
		var producers, siblings []*group
		for _, r := range reads {
			if r.of.group != nil {
				producers = append(producers, r.of.group)
			}
			if own := readers[r.of]; r.isAligned || r.of.len > t.span() {
				siblings = append(siblings, own[max(0, len(own)-4):]...)
			}
		}
		latestFirst := func(a, b *group) int { return b.position - a.position }
		slices.SortStableFunc(producers, latestFirst)
		slices.SortStableFunc(siblings, latestFirst)
		candidates := slices.Concat(producers, siblings)
		if bundles && t.span() <= mostBundled && latest[t.span()] != nil {
			candidates = append(candidates, latest[t.span()])
		}
		if i := slices.IndexFunc(candidates, func(g *group) bool { return g.admits(t, reads, cost) }); i >= 0 {
			t.group = candidates[i]
		} else {
			t.group = &group{span: t.span(), phase: t.phase, position: position}
			groups, latest[t.span()] = append(groups, t.group), t.group
		}

		g := t.group
		g.members, g.cost, g.isSerial = append(g.members, t), g.cost+max(cost, 1), g.isSerial || t.isSerial
		if t.formula == nil {
			g.leader = cmp.Or(g.leader, t)
		}
		t.escapes = t.escapes || t.formula == nil && t.product == nil
		for _, r := range reads {
			if r.of.group == g {
				continue
			}
			g.reads, readers[r.of], r.of.escapes = append(g.reads, r), append(readers[r.of], g), true
			if producer := r.of.group; producer != nil {
				producer.isClosed = true
				if producer.position > g.position {
					g.position = position
				}
			}
		}
	}
	slices.SortStableFunc(groups, func(a, b *group) int { return a.position - b.position })
	return groups
}

// admits reports whether the group's kernel can compute t too, and should.
func (g *group) admits(t *tensor, reads []read, cost int) bool {
	for _, r := range reads {
		if r.of.group == g && (!r.isAligned || r.of.fold != nil || r.of.patch != nil) {
			return false
		}
		if r.of.group != nil && g.isClosed && r.of.group.position > g.position {
			return false
		}
	}
	if t.formula == nil && t.fold == nil || t.isSerial || t.span() != g.span || t.phase != g.phase ||
		len(g.members)+len(g.reads)+len(reads) > 2*mostArgs {
		return false
	}
	switch leader := g.leader; {
	case leader == nil && t.fold == nil:
		return g.span < 1<<15 || g.cost+cost <= mostInKernel
	case leader == nil || leader.fold != nil:
		isAlike := leader == nil || t.fold == nil || t.fold.equal(leader.fold.blocking)
		return isAlike && !g.isSerial && g.cost+cost <= mostInFold(g.span)
	case leader.product != nil:
		return t.fold == nil && t.patch == nil && g.cost+cost <= mostAfterProduct &&
			slices.Contains(reads, read{leader, true})
	}
	return false
}
