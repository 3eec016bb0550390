package nn

import "github.com/dlnode/dlnode/internal/compute/numerics"

// Masked sequences are packed: a value with a mask holds only some rows of each sample, one sample after another.
//
//	mask     0 0 0 0 1 1 1 1 │ 0 0 0 0 0 0 0 0 │ 1 1 0 1 1 0 0 0
//	stored           4 5 6 7 │ 0               │ 0 1 2 3 4
//
// The stored rows of a sample are one range that covers its unmasked timesteps and those that some operation reads regardless of the
// mask. Operations that treat each row alone therefore compute no padding, and need to know nothing but the number of rows. An operation
// that does not declare operation.packed reads every timestep. All rows are then stored, which is the ordinary layout.
//
// Packing changes no result. A row that is left out has a zero gradient, so it adds nothing to any sum, and random numbers and positions
// are those of the padded sequence. A sample may also leave out the rows that it shares with another: see prefix.go.

// interval is the timesteps from lo to hi.
type interval struct{ lo, hi int }

func (a interval) len() int { return a.hi - a.lo }

// cover returns the smallest interval that contains both.
func (a interval) cover(b interval) interval {
	if a.len() == 0 {
		return b
	}
	return interval{min(a.lo, b.lo), max(a.hi, b.hi)}
}

// maskPlan describes the mask of an embedding.
type maskPlan struct {
	source   vocabulary // where its token ids are in a sample
	steps    int
	read     interval // timesteps that are needed even if they are masked
	returned bool     // an output of the model has the mask, and needs all timesteps

	needsToken string // a layer that needs an unmasked timestep, or "": see mask_keras.go
}

// newMask adds a mask of some token ids to the model, and returns its slot.
func (b *builder) newMask(source vocabulary) int {
	b.m.masks = append(b.m.masks, maskPlan{source: source, steps: source.hi - source.lo})
	slot := len(b.m.masks) - 1
	if numerics.ComputedPadding.In(b.numerics) { // the layers then also see the non-finite values of the padding
		b.readsAll(slot)
	}
	return slot
}

// reads records that some timesteps of the values with a mask are needed even if they are masked. Slot -1 is no mask.
func (b *builder) reads(slot int, steps interval) {
	if slot >= 0 {
		b.m.masks[slot].read = b.m.masks[slot].read.cover(steps)
	}
}

// readsAll is reads for every timestep.
func (b *builder) readsAll(slot int) {
	if slot >= 0 {
		b.reads(slot, interval{0, b.m.masks[slot].steps})
	}
}

// packing is a mask of the current batch, with the layout of the values that have it.
type packing struct {
	maskPlan
	values []float32 // [n, steps]: 0 for padding, 1 for other timesteps
	first  []int     // [n]: the first stored timestep of each sample
	start  []int     // [n+1]: its row
}

// firstUnit divides the first stored timestep, so that dropout begins at a block of four random numbers. That after a shared prefix
// is exempt, since such a model has no dropout.
const firstUnit = 4

// in returns the plan for a workspace. One that returns outputs needs all their timesteps.
func (m maskPlan) in(w *Workspace) maskPlan {
	if m.returned && w.blocked == nil && !w.packsOutputs() {
		m.read = interval{0, m.steps}
	}
	return m
}

func (m maskPlan) bind(mem *arena, maxBatch int) packing {
	return packing{m, mem.take(maxBatch * m.steps), mem.ints(maxBatch), mem.ints(maxBatch + 1)}
}

// storedOf returns the timesteps that are stored of a sample with the given token ids.
func (m maskPlan) storedOf(ids []float32, padding float32, shared prefix) interval {
	stored := m.read
	for t, id := range ids {
		if id != padding {
			stored = stored.cover(interval{t, t + 1})
		}
	}
	stored.lo = max(stored.lo-stored.lo%firstUnit, shared.steps)
	return interval{stored.lo, max(stored.lo+1, stored.hi)}
}

// set computes the mask and the layout for token ids [n, steps].
func (m *packing) set(ids []float32, padding float32, shared []prefix) {
	for i := range len(ids) / m.steps {
		sample, mask := row(ids, i, m.steps), m.of(i)
		for t, id := range sample {
			mask[t] = 0
			if id != padding {
				mask[t] = 1
			}
		}
		stored := m.storedOf(sample, padding, shared[i])
		m.first[i], m.start[i+1] = stored.lo, m.start[i]+stored.len()
	}
}

// of returns the mask of sample i.
func (m *packing) of(i int) []float32 { return row(m.values, i, m.steps) }

// timeAxis is the first axis of a value: it has steps rows for each sample, unless it is packed.
type timeAxis struct {
	slot  int // of its mask, in Workspace.masks; -1: none
	steps int
}

// time returns the first axis of the current sample, if it is masked. Any other sample counts as a single row.
func (b *builder) time() timeAxis {
	if b.mask < 0 {
		return timeAxis{-1, 1}
	}
	return timeAxis{b.mask, b.shape[0]}
}

// rows returns the number of rows of the current batch.
func (a timeAxis) rows(w *Workspace) int {
	if a.slot < 0 {
		return w.n * a.steps
	}
	return w.masks[a.slot].start[w.n]
}

// longest returns the most rows that a sample can have within the capacity of a workspace.
func (a timeAxis) longest(mem *arena) int {
	if a.slot >= 0 && mem.tokens > 0 {
		return min(a.steps, mem.tokens)
	}
	return a.steps
}

// stored returns the timesteps of sample i that are stored, and the row of the first.
func (a timeAxis) stored(w *Workspace, i int) (steps interval, at int) {
	if a.slot < 0 {
		return interval{0, a.steps}, i * a.steps
	}
	m := &w.masks[a.slot]
	return interval{m.first[i], m.first[i] + m.start[i+1] - m.start[i]}, m.start[i]
}

// sample returns the rows of sample i in x [rows, width].
func (a timeAxis) sample(w *Workspace, x []float32, i, width int) []float32 {
	steps, at := a.stored(w, i)
	return rows(x, at, at+steps.len(), width)
}

// mask returns the mask of the stored timesteps of sample i, or nil if there is none.
func (a timeAxis) mask(w *Workspace, i int) []float32 {
	if a.slot < 0 {
		return nil
	}
	steps, _ := a.stored(w, i)
	return w.masks[a.slot].of(i)[steps.lo:steps.hi]
}
