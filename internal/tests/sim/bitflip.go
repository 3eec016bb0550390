package sim

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// bitFlip is a bit flip in the memory of a node or in the gradients that it computes. It is the only fault that may
// abort a run, which happens if no majority identifies the faulty node.
type bitFlip struct {
	node      *process
	what      string
	at        uint64 // version of its state at the flip
	undecided bool   // a node has reported that no majority identifies the faulty node

	inDevice     bool // in its state there, so a spot check may show it before a checksum does
	gradient     bool // its gradients are wrong from then on
	element, bit int  // of the gradient
	single       bool // only one gradient is wrong, in a microbatch where that can be detected
	inParts      bool // the fault is in its parts of exchanges instead, which spoil all gradients
	spent        bool // that gradient has been computed
	named        bool // the faulty node was reported
	rolledBack   bool // a node has rolled back
	recovered    bool // after that, the others train without the faulty node
}

// mayDiffer reports whether the state of a process may differ from the others' because of the flip: that of the
// node itself after a flip in its state, that of all nodes after a wrong gradient until they have rolled back.
func (f *bitFlip) mayDiffer(p *process) bool {
	if f == nil || !f.gradient {
		return f != nil && p == f.node
	}
	return !p.recovered
}

// hasRolledBack reports whether processes may go back to an earlier version.
func (f *bitFlip) hasRolledBack() bool { return f != nil && f.rolledBack }

// hasRecovered reports whether all states from now on are correct.
func (f *bitFlip) hasRecovered() bool { return f != nil && f.recovered }

// mustSurvive reports whether a process is the faulty node and has not been detected yet.
func (f *bitFlip) mustSurvive(p *process) bool { return f != nil && !f.named && p == f.node }

// reported tracks the events that processes report.
func (f *bitFlip) reported(e report.Event) {
	switch {
	case f == nil:
	case e.EventKind() == report.EventFault && !f.single && strings.Contains(e.Text, "trains alone"): // it stays a member until an audit shows the fault
	case e.EventKind() == report.EventFault && e.Node == f.node.id:
		f.named = true
	case e.EventKind() == report.EventRollback:
		f.rolledBack = true
		f.recovered = f.recovered || f.named || !f.node.alive
	}
}

// flipGradient flips the bit in a gradient that a process computes.
func (p *process) flipGradient(a *step.Attempt, microbatch, lo int, grads []float32) {
	f := p.c.checks.flipped
	flipsHere := f != nil && f.gradient && !f.inParts && f.node == p
	if !flipsHere || p.version < f.at {
		return
	}
	i := f.element - lo
	if i < 0 || i >= len(grads) {
		return
	}
	wrong := math.Float32frombits(math.Float32bits(grads[i]) ^ 1<<f.bit)
	unnoticed := func() bool { return !p.isSpotChecked(a, microbatch) && p.fits(a, f.element, wrong) }
	if f.single && (f.spent || unnoticed()) {
		return
	}
	f.spent = true
	p.logf("element %d of the gradient of microbatch %d, %v, is computed as %v", f.element, microbatch, grads[i], wrong)
	grads[i] = wrong
}

// fits reports whether a gradient element fits its fixed-point range. A single incorrect gradient that fits is detected by a
// spot check only.
func (p *process) fits(a *step.Attempt, element int, g float32) bool {
	if s := p.task.Job.Sync; s != nil && s.LocalSteps > 1 { // the range is that of a round's update, not of a gradient
		return true
	}
	if a.Kind != step.Update { // its spot checks are not summed, so they have no range
		return true
	}
	field := math.Float32bits(g) >> 23 & 0xff
	for i, window := range step.SumWindows(p.task) {
		if element < window.Hi {
			return field != 0xff && int(field)-126 <= int(a.GradExps[i])
		}
	}
	return true
}

// flipState flips a random bit of a node's state or gradients.
func (c *Cluster) flipState(p *process) {
	defer p.observe()()
	if c.flipInDevice(p) {
		return
	}
	kinds := len(p.state().Slots()) + 5
	kind := c.rnd.IntN(kinds)
	if c.opt.FailOthers && c.chance(0.7) {
		kind = kinds - 2 // gradients: only these lead to a rollback
	}
	c.flipAt(p, kind)
}

// flipAt flips a bit in the i-th of these targets: the parameters, each vector of the optimizer state, the exponents, the sums of
// the metrics, all gradients, one gradient.
func (c *Cluster) flipAt(p *process, i int) {
	s := p.state()
	vectors := append([][]float32{s.Params()}, s.Slots()...)
	f := &bitFlip{node: p, at: s.Transition}
	switch i - len(vectors) {
	case 0:
		k := c.rnd.IntN(len(s.GradExps))
		s.GradExps[k] ^= 1 << c.rnd.IntN(5)
		f.what = fmt.Sprintf("exponent %d", k)
	case 1:
		k := c.rnd.IntN(len(s.Running))
		s.Running[k] = report.Number(math.Float64frombits(math.Float64bits(float64(s.Running[k])) ^ 1<<c.rnd.IntN(62)))
		f.what = fmt.Sprintf("sum %d", k)
	case 2, 3:
		f.gradient, f.single = true, i-len(vectors) == 3
		f.element, f.bit = c.rnd.IntN(p.commonElements()), c.rnd.IntN(32)
		target := "all gradients"
		if f.single {
			target = "a gradient"
		}
		if f.inParts = p.task.Exchanges() > 0 && c.chance(0.6); f.inParts {
			target = "the exchanges of " + target
		}
		f.what = fmt.Sprintf("bit %d of element %d of %s", f.bit, f.element, target)
	default:
		v := vectors[i]
		k := c.rnd.IntN(len(v))
		v[k] = math.Float32frombits(math.Float32bits(v[k]) ^ 1<<c.rnd.IntN(31))
		f.what = fmt.Sprintf("vector %d, element %d", i, k)
	}
	c.checks.flipped = f
	p.logf("a bit flips in memory: %s", f.what)
}

// commonElements returns the number of elements that the gradient of each microbatch has. Of the sparse tables, it
// counts only the first row that the microbatch uses in the first table.
func (p *process) commonElements() int {
	m := p.task.Trained
	if tables := m.SparseTables(); len(tables) > 0 {
		return m.NumDenseParams() + tables[0].Shape[1]
	}
	return p.task.GradientLen()
}

// explains reports whether the flip explains an error: either the faulty node's own error identifies it, or the error
// says why no node can be identified.
func (f *bitFlip) explains(p *process, err error) bool {
	text := err.Error()
	if strings.Contains(text, "no majority shows which node is faulty") {
		f.undecided = true
		return true
	}
	expelled := (f.gradient || f.inDevice) && strings.Contains(text, "was expelled: "+f.node.id+" compute")
	differs := strings.Contains(text, "the state of "+f.node.id+" differs from")
	wrongSums := f.what == "sums" && strings.Contains(text, "gradient checksum mismatch after all-reduce")
	return p == f.node && (expelled || differs) || wrongSums
}

// atEnd checks all disks, and reports whether the flip may have stopped the run.
func (f *bitFlip) atEnd(k *checks) (stopped bool) {
	for _, p := range k.ended {
		f.checkDisk(k, p)
	}
	return f.undecided || f.what == "sums"
}

// checkDisk checks that a disk holds the state that a single node has at that version.
func (f *bitFlip) checkDisk(k *checks, p *process) {
	if p.disk.corrupted || p.store == nil {
		return
	}
	s, err := p.storedState()
	if err != nil {
		k.fail("flip", "%s: %v", p.name(), err)
	}
	if want, ok := k.c.workload.digests()[s.Transition]; ok && k.c.workload.quickDigest(s) != want {
		k.fail("flip", "a bit flipped in %s (%s), and the disk of %s has a corrupt state of version %d", f.node.name(), f.what, p.id, s.Transition)
	}
}

// flipSum makes a bit flip in the next sums that a node contributes to an all-reduce.
func (c *Cluster) flipSum() {
	if p := c.victim(); p != nil {
		p.flipNextSum = true
	}
}

// flipSums flips the bit, at most once per version: three failed attempts in a row would correctly abort the run.
func (p *process) flipSums(vec []float64) {
	t := p.state().Transition
	if !p.flipNextSum || len(vec) == 0 || p.c.flippedVersions[t] {
		return
	}
	p.flipNextSum, p.c.flippedVersions[t] = false, true
	i, bit := p.c.rnd.IntN(len(vec)), p.c.rnd.IntN(64)
	if p.hasOnlyMean { // vec may hold that mean, and a flip in the memory of a lone node is known to go undetected
		return
	}
	p.logf("bit %d of sum %d, %v, flips", bit, i, vec[i])
	flipBit(vec, i, bit)
}

func flipBit(v []float64, i, bit int) {
	v[i] = math.Float64frombits(math.Float64bits(v[i]) ^ 1<<bit)
}

// planFlip schedules the bit flip, or defers it until a donor's state is requested.
func (c *Cluster) planFlip() {
	c.flipDonor = c.chance(0.3)
	c.after(c.between(c.opt.Faults.First, c.opt.Faults.Last), func() {
		c.flipDue = true
		if p := c.victim(); p != nil && !c.flipDonor {
			c.flipIn(p)
		}
	})
}

// flipIn flips a bit of a node's state or gradients if the flip is due and two other nodes hold the same state.
// Otherwise no node could detect it. Nor could it in memory that is being written to a checkpoint, which a large state itself is.
func (c *Cluster) flipIn(p *process) {
	if !c.flipDue || c.checks.flipped != nil {
		return
	}
	if c.replicasOf(p) < 3 || c.opt.Large && p.saving {
		return
	}
	c.flipState(p)
	for _, inject := range c.faultsAfterFlip {
		c.after(c.between(0, 1500*time.Millisecond), func() {
			if !c.healed {
				inject(c)
			}
		})
	}
}

// replicasOf counts the members of a node's view that have its state.
func (c *Cluster) replicasOf(p *process) int {
	v := p.view()
	inView := func(o *process) bool { return v != nil && v.Equal(o.view()) }
	return len(c.runningThat(func(o *process) bool { return inView(o) && !o.host.Node().Copying() && !o.leaving }))
}
