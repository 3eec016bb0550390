package job

import (
	"cmp"

	"github.com/dlnode/dlnode/internal/format/field"
)

// Sync enables low-communication training. Each batch is split into a fixed number of virtual workers, whose
// contributions are quantized and summed. Any node can compute any virtual worker, so the model depends on
// these settings but not on the number of nodes.
type Sync struct {
	// The number of virtual workers, which must divide the number of microbatches in a step. At most VirtualWorkers nodes receive
	// work. The load is balanced if VirtualWorkers is a multiple of the number of nodes. It may be left out if local_steps is 1. Each
	// microbatch is then a virtual worker.
	VirtualWorkers int `yaml:"virtual_workers"`
	// The maximum number of local steps that a virtual worker performs before the weight updates are averaged, from 1 to 1000. If
	// the value is 1, gradients are averaged in every step. Larger values require the "adam" or "adamw" optimizer. The optimizer's
	// beta_1 is then replaced by the momentum of the outer step, which applies the averaged update.
	LocalSteps int `yaml:"local_steps"`
	// The bits to which each element of a contribution is rounded, from 4 to 8, or 0 for 4. More bits need more
	// bandwidth, and let weights with small gradients learn faster, such as those of rare classes. Rows of sparse
	// tables always have 4 bits.
	Bits int `yaml:"bits,later,later=4,omitempty"`
}

// The limits of Sync.Bits.
const (
	LeastBits = 4
	MostBits  = 8
)

// Precision returns Bits, or its default if it is 0.
func (s *Sync) Precision() int { return cmp.Or(s.Bits, LeastBits) }

// maxLocalSteps is the largest Sync.LocalSteps. It bounds the number of samples whose losses are summed exactly.
const maxLocalSteps = 1000

func (s *Sync) setDefaults() { s.LocalSteps = 1 }

// HasVirtualWorkers reports whether the units of an update are virtual workers: those of Sync, or the pooled steps.
func (m *Maths) HasVirtualWorkers() bool { return m.Sync != nil || m.Batch.Pooled > 0 }

// Units returns the number of work units in a full step, which is the maximum number of nodes that can have work: the
// virtual workers if Sync is set, otherwise the microbatches or the pooled steps.
func (m *Maths) Units() int {
	if m.Sync != nil {
		return m.Sync.VirtualWorkers
	}
	return max(m.Batch.Microbatches(), m.Batch.Pooled)
}

// microbatch returns the default microbatch size: the largest divisor of a virtual worker's share of the global batch that
// does not exceed most. It returns most if s is nil or the shares are unequal.
func (s *Sync) microbatch(global, most int) int {
	if s == nil || s.VirtualWorkers < 1 || global%s.VirtualWorkers != 0 {
		return most
	}
	for global/s.VirtualWorkers%most != 0 {
		most--
	}
	return most
}

// sync checks the section against the batch and the optimizer.
func (c *checker) sync(j *Job) {
	s := j.Sync
	if s == nil {
		return
	}
	c.check("sync", field.Between("local_steps", s.LocalSteps, 1, maxLocalSteps))
	c.check("sync", field.Between("bits", s.Precision(), LeastBits, MostBits))
	if o := j.Optimizer; o != nil && s.LocalSteps > 1 {
		c.check("sync", field.Check(o.Kind() == "adam" || o.Kind() == "adamw", "local_steps", s.LocalSteps,
			"1 with the optimizer %s; more local steps need adam or adamw", o.Kind()))
	}
	switch b := j.Batch; {
	case s.VirtualWorkers == 0:
		c.check("sync", field.Missing("virtual_workers", "at least 1, usually the number of machines, as in sync: {virtual_workers: 8}"))
	case s.VirtualWorkers < 0:
		c.check("sync", field.AtLeast("virtual_workers", s.VirtualWorkers, 1))
	case b.Pooled > 0:
		const want = "batch.pooled = %d"
		c.check("sync", field.Check(s.VirtualWorkers == b.Pooled, "virtual_workers", s.VirtualWorkers, want, b.Pooled))
	case b.Microbatch >= 1 && b.Microbatch <= b.Global && !c.skip("batch"):
		near := s.batchNear(b)
		c.check("sync", field.Check(b.Microbatches()%s.VirtualWorkers == 0, "virtual_workers", s.VirtualWorkers,
			"a divisor of %d, the number of microbatches of a step; or batch: {global: %d, microbatch: %d}",
			b.Microbatches(), near.Global, near.Microbatch))
	}
}

// batchNear returns a batch like b that gives all virtual workers equal shares.
func (s *Sync) batchNear(b Batch) Batch {
	share := (b.Global-1)/s.VirtualWorkers + 1
	each := (share-1)/b.Microbatch + 1
	micro := (share-1)/each + 1
	return Batch{Global: micro * each * s.VirtualWorkers, Microbatch: micro}
}
