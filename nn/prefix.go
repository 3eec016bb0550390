package nn

import (
	"cmp"
	"iter"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// In a causal model, samples that begin with the same tokens have the same values at these timesteps, in every layer. So a loss workspace
// stores and computes them only for the first such sample of a microbatch, and the stored rows (packing.go) form a trie:
//
//	tokens   a b c d e │ a b c f g │ x y z │ a b c f h
//	stored   a b c d e │       f g │ x y z │         h
//
// Only attention reads the rows of other samples (attention_shared.go). Losses keep their bits. A shared row receives the sum of the
// gradients of its samples, so the gradient of the weights is rounded differently. What is shared therefore depends only on the model and
// the batch, never on memory or threads.

// prefix is the first timesteps of a sample, which it shares with an earlier sample.
type prefix struct{ sample, steps int }

// canSharePrefixes reports whether a finished model is a causal model of padded sequences that skips their padding.
func (b *builder) canSharePrefixes() bool {
	m := b.m
	if numerics.RepeatedPrefixes.In(b.numerics) || !b.ragged || b.dropsAdapterInputs() || len(m.masks) != 1 || blockedLossOf(m) == nil {
		return false
	}
	packed := m.masks[0].steps == m.input && m.masks[0].read.len() == 0 && m.heads[0].mask == 0
	return packed && !slices.ContainsFunc(b.nodes, func(n Node) bool { return n.Layer != nil && !dependsOnlyOnPrefix(n.Layer) })
}

// dependsOnlyOnPrefix reports whether the output of a primitive layer at a timestep is a function of its inputs up to there. That of
// dropout is not: its random numbers are keyed by the sample.
func dependsOnlyOnPrefix(l LayerSpec) bool {
	switch l := l.(type) {
	case *fusedAttention:
		return dependsOnlyOnPrefix(&l.DotProductAttention)
	case *DotProductAttention:
		return l.UseCausalMask && l.Dropout == 0 && len(l.Inputs.List()) < 4 // the fourth is a bias
	case *Dropout:
		return l.Rate == 0
	case *SpatialDropout1D:
		return l.Rate == 0
	}
	return slices.Contains(stepwise, l.Kind())
}

// SharesPrefixes reports whether [Model.NewLossWorkspace] computes only once the tokens without labels with which several samples of a
// batch begin. That requires [Spec.Padded] and a causal model without dropout.
func (m *Model) SharesPrefixes() bool { return m.sharesPrefixes }

// ComputedTokens returns the [Model.Tokens] of a batch with labels. A shared prefix counts once: see [Model.SharesPrefixes].
func (m *Model) ComputedTokens(b *Batch) (n int) {
	for i := range b.N {
		n += m.Tokens(row(b.X, i, m.InputLen())) - m.prefixOf(b, i).steps
	}
	return n
}

// prefixOf returns the longest prefix that sample i can share. It holds no padding, and leaves the sample its labels and its last token.
func (m *Model) prefixOf(b *Batch, i int) (longest prefix) {
	if !m.sharesPrefixes || b.Y == nil {
		return prefix{}
	}
	x, y := row(b.X, i, m.input), row(b.Y, i, m.input)
	end := 0
	for end+1 < len(x) && x[end] != padding && x[end+1] != padding && y[end] == padding {
		end++
	}
	for j := i - i%cmp.Or(b.Microbatch, b.N); j < i; j++ {
		if t := commonSteps(x[:end], row(b.X, j, m.input)); t > longest.steps {
			longest = prefix{j, t}
		}
	}
	return longest
}

// commonSteps returns how many of the first tokens of x the other sample has, too.
func commonSteps(x, other []float32) (n int) {
	for n < len(x) && x[n] == other[n] {
		n++
	}
	return n
}

// sharedWithPrevious returns how many timesteps of the prefix of sample i have the same values in sample i-1.
func (w *Workspace) sharedWithPrevious(i int) int {
	return commonSteps(row(w.x, i, w.m.input)[:w.prefixes[i].steps], row(w.x, i-1, w.m.input))
}

// findPrefixes sets the prefixes of a batch. A workspace that returns outputs needs all their rows, and shares none.
func (w *Workspace) findPrefixes(b *Batch) {
	w.sharing = false
	for i := 0; i < b.N && w.blocked != nil; i++ {
		w.prefixes[i] = w.m.prefixOf(b, i)
		w.sharing = w.sharing || w.prefixes[i].steps > 0
	}
}

// shares reports whether one of some samples has a prefix.
func (w *Workspace) shares(samples interval) bool {
	return slices.ContainsFunc(w.prefixes[samples.lo:samples.hi], func(p prefix) bool { return p.steps > 0 })
}

// withPrefix returns the stored timesteps of sample i together with those that it shares.
func (a timeAxis) withPrefix(w *Workspace, i int) interval {
	steps, _ := a.stored(w, i)
	return interval{steps.lo - w.prefixes[i].steps, steps.hi}
}

// owners divides these timesteps by the samples that store them, from the last to the first. It yields each such sample with a range,
// relative to the first timestep, that corresponds to its first rows.
func (a timeAxis) owners(w *Workspace, i int) iter.Seq2[int, interval] {
	return func(yield func(int, interval) bool) {
		for owner, end := i, a.withPrefix(w, i).len(); end > 0; owner = w.prefixes[owner].sample {
			first := min(w.prefixes[owner].steps, end)
			if !yield(owner, interval{first, end}) {
				return
			}
			end = first
		}
	}
}
