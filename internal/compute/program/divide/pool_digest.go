package divide

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
)

// The batches of a pooled step may run different functions, which compute their gradients in different orders. So a
// plan lists its exchanges in the order in which the next state needs them, and has a digest of what becomes of them.
// If two digests are equal, then the sums in the same place belong to the same variables, and either update will do.

// A digester hashes the shared values of a lowered graph.
type digester struct {
	*lowered
	hashes map[int][sha256.Size]byte // by operation
	ranks  map[value]int             // of the results of exchanges, from 1
}

// digestChange returns Plan.Change, and sets the ranks of a lowered graph.
func digestChange(g *lowered, states int) [sha256.Size]byte {
	d := digester{g, map[int][sha256.Size]byte{}, map[value]int{}}
	var text []byte
	for _, next := range g.Outputs[:states] {
		text = d.appendValue(text, next)
	}
	for _, log := range g.Outputs[states:] {
		d.appendValue(nil, log)
	}
	g.ranks = d.ranks
	return sha256.Sum256(text)
}

func (d *digester) appendValue(text []byte, v value) []byte {
	i := d.producers[v]
	if i < 0 {
		return fmt.Appendf(text, "input %d,", v)
	}
	if d.sites[v] == exchanged {
		d.ranks[v] = cmp.Or(d.ranks[v], len(d.ranks)+1)
		return fmt.Appendf(text, "%s %d,", d.Ops[i].Code, d.ranks[v])
	}
	if _, isKnown := d.hashes[i]; !isKnown {
		key := d.Ops[i].Key()
		for _, arg := range d.Ops[i].Args {
			key = d.appendValue(key, arg)
		}
		d.hashes[i] = sha256.Sum256(key)
	}
	return fmt.Appendf(text, "%x %d,", d.hashes[i], v-d.firsts[i])
}

// sortTransfers orders the transfers of a plan by their ranks. Single numbers are last, so that they do not shift the
// gradients, whose quantization depends on their places.
func (a *assembler) sortTransfers(ranks map[value]int) {
	bySlot := make([]int, len(a.plan.Shared))
	for v, rank := range ranks {
		bySlot[a.slots[v].Index] = rank
	}
	size := func(t Transfer) int { return min(2, a.plan.Shared[t.Whole].Len()) }
	compare := func(x, y Transfer) int { return cmp.Or(size(y)-size(x), bySlot[x.Whole]-bySlot[y.Whole]) }
	for _, stage := range a.plan.Stages {
		slices.SortStableFunc(stage.Exchange.Sums, compare)
		slices.SortStableFunc(stage.Exchange.Gathers, compare)
	}
}
