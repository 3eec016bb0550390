package fast

import "slices"

// A group is a set of nodes that one loop computes, tile by tile. All of them visit the same number of elements.
//
// Groups grow while the nodes are visited in order. A node joins the groups of those operands that it reads element by
// element. Any other reader needs the whole operand first, and so closes the operand's group. An open group depends
// only on closed groups and on tasks, so merging open groups never makes a cycle.
type group struct {
	members  []*node // with the nodes of closed groups that it computes again
	len      int
	once     bool
	position int // the index of its last node in the graph
	closed   bool
	parent   *group // that has absorbed this group

	rows, columns *fold // one of its folds of each kind; these decide where tiles may begin
}

const (
	// maxMembers bounds the registers of a loop, and the time to compile it.
	maxMembers = 96
	// maxRecomputed is how many cheap operations on a tile take about as long as storing it and loading it again.
	maxRecomputed = 4
	// sharedFrom is the length from which loops are merged only because they read the same tensor.
	sharedFrom = 1 << 14
)

// root returns the group that has the members of g now.
func (g *group) root() *group {
	for g.parent != nil {
		g = g.parent
	}
	return g
}

// absorb moves the members of another open group into g, if one loop can compute both.
func (g *group) absorb(other *group) bool {
	if other == g {
		return true
	}
	rows, columns := firstOf(g.rows, other.rows), firstOf(g.columns, other.columns)
	fits := !other.closed && other.len == g.len && other.once == g.once &&
		len(g.members)+len(other.members) <= maxMembers &&
		rows.tilesLike(other.rows) && columns.tilesLike(other.columns) && rows.tilesWithin(columns)
	if fits {
		g.members = append(other.members, g.members...)
		g.rows, g.columns = rows, columns
		other.parent, other.members = g, nil
	}
	return fits
}

func firstOf(a, b *fold) *fold {
	if a != nil {
		return a
	}
	return b
}

// isPerElement reports whether element i of the node's result can be computed in a tile by itself.
func (n *node) isPerElement() bool { return n != nil && n.task == nil && n.fold == nil }

// canInline reports whether the node could take an operand from a register of its loop.
func (n *node) canInline(arg view) bool {
	return n.task == nil && n.random == nil && arg.isWhole() && arg.of.node.isPerElement()
}

// fuse divides the nodes without a task among groups, and marks the tensors that must be stored.
func fuse(nodes []*node) []*group {
	for _, n := range nodes {
		for _, arg := range n.args {
			arg.of.stored = arg.of.stored || !n.canInline(arg)
		}
	}
	var groups []*group
	readers := map[*tensor]*group{} // the last group that has loaded all of a tensor
	for position, n := range nodes {
		for _, arg := range n.args {
			if !n.canInline(arg) {
				closeProducer(arg.of)
			}
		}
		if n.task == nil {
			n.group = newGroup(n, position)
			n.group.join(n, readers)
			groups = append(groups, n.group)
		}
	}
	return slices.DeleteFunc(groups, func(g *group) bool { return g.parent != nil })
}

// delayStatistics moves the small nodes that follow a fold, such as the division of a mean, in front of their first
// other reader. The fold's group then stays open for further folds of the same elements.
func delayStatistics(nodes []*node) (order []*node) {
	const manyTerms = 16
	isDelayed, isEmitted := map[*node]bool{}, map[*node]bool{}
	var emit func(n *node)
	emit = func(n *node) {
		if n == nil || isEmitted[n] {
			return
		}
		isEmitted[n] = true
		for _, arg := range n.args {
			emit(arg.of.node)
		}
		order = append(order, n)
	}
	for _, n := range nodes {
		statistics, size := 0, 0 // the longest of its operands that come from folds, and of all of its arrays
		for _, arg := range n.args {
			if p := arg.of.node; p != nil && (isDelayed[p] || p.fold != nil && p.fold.terms >= manyTerms) {
				statistics = max(statistics, arg.of.len)
			}
			size = max(size, arg.Len())
		}
		for _, result := range n.results {
			size = max(size, result.len)
		}
		if isDelayed[n] = size <= statistics; !isDelayed[n] {
			emit(n)
		}
	}
	for _, n := range nodes {
		emit(n)
	}
	return order
}

// delayFinalTasks moves the tasks whose results are only copied to outputs, such as the gradient of a layer's weights,
// to the end. The groups of their operands then stay open, so that one loop repeats a normalization for that gradient
// and for the gradient of the activation. The scheduler still runs such a task as soon as that frees memory.
func delayFinalTasks(nodes []*node) (order []*node) {
	isAwaited := map[*node]bool{} // by a node that stays in its place
	isTemporary := func(arg view) bool { return arg.of.node != nil && !arg.of.placed }
	var delayed []*node
	for _, n := range slices.Backward(nodes) {
		copiesFromTask := n.code == copyCode && n.args[0].of.node != nil && n.args[0].of.node.task != nil
		mayWait := !isAwaited[n] && !n.canFail && slices.ContainsFunc(n.args, isTemporary)
		if mayWait && (n.task != nil || copiesFromTask) {
			delayed = append(delayed, n)
			continue
		}
		order = append(order, n)
		for _, arg := range n.args {
			isAwaited[arg.of.node] = true
		}
	}
	order = append(delayed, order...)
	slices.Reverse(order)
	return order
}

func closeProducer(t *tensor) {
	if t.node != nil && t.node.group != nil {
		t.node.group.root().closed = true
	}
}

func newGroup(n *node, position int) *group {
	g := &group{members: []*node{n}, len: n.results[0].len, once: n.once, position: position}
	if n.fold != nil {
		g.len = n.args[0].Len()
		if n.fold.isOfRows() {
			g.rows = n.fold
		} else {
			g.columns = n.fold
		}
	}
	return g
}

// join connects the new group of a node to the groups that compute or read its operands.
func (g *group) join(n *node, readers map[*tensor]*group) {
	var loaded []*tensor
	for _, arg := range n.args {
		producer := arg.of.node
		if n.canInline(arg) && g.absorb(producer.group.root()) {
			continue
		}
		closeProducer(arg.of)
		if n.canInline(arg) && !arg.of.stored {
			if r := recompute(producer); r.pays(g) {
				g.members = append(g.members, r.nodes...)
				loaded = append(loaded, r.loaded...)
				continue
			}
		}
		arg.of.stored = true
		if arg.isWhole() {
			loaded = append(loaded, arg.of)
		}
	}
	for _, t := range loaded {
		if other := readers[t]; other != nil && t.len >= sharedFrom {
			g.absorb(other.root())
		}
		readers[t] = g
	}
}

// A recomputation computes a tensor of a closed group again, from tensors that are stored anyway. For example, a batch
// normalization then keeps only the convolution's result for the backward pass.
type recomputation struct {
	nodes  []*node   // the first one computes the tensor
	loaded []*tensor // the stored tensors that are as long as that one
	costly bool
}

func recompute(n *node) *recomputation {
	r := new(recomputation)
	r.visit(n)
	return r
}

func (r *recomputation) visit(n *node) {
	if slices.Contains(r.nodes, n) {
		return
	}
	if len(r.nodes) == maxRecomputed || !n.isCheap() {
		r.costly = true
		return
	}
	r.nodes = append(r.nodes, n)
	for _, arg := range n.args {
		switch {
		case !arg.of.stored:
			r.visit(arg.of.node)
		case arg.of.len < arg.Len(): // a broadcast
		case !arg.isWhole():
			r.costly = true
		case !slices.Contains(r.loaded, arg.of):
			r.loaded = append(r.loaded, arg.of)
		}
	}
}

// pays reports whether the recomputation is cheap, and makes a group read at most a mask more than loading would.
func (r *recomputation) pays(g *group) bool {
	if r.costly || r.nodes[0].once != g.once || len(g.members)+len(r.nodes) > maxMembers {
		return false
	}
	bytes := 0
	for _, t := range r.loaded {
		bytes += t.typ.Size()
	}
	size := r.nodes[0].results[0].typ.Size()
	return bytes <= size+size/4
}
