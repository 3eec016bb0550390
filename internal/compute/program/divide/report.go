package divide

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/compute/program"
)

// A Report says how well a step is divided.
type Report struct {
	// Rounds has the size of each stage's exchange. All but the last come on top of the all-reduce of the gradient.
	Rounds []Round

	// DividedWork is the estimated work of all microbatches together, and WholeWork is what each node does besides,
	// mostly in the optimizer. The unit is one multiplication and addition of a matrix product.
	DividedWork, WholeWork float64
	// DividedProducts and WholeProducts are the parts of these in matrix products and convolutions.
	DividedProducts, WholeProducts float64

	// MostUpdateWork is a cautious estimate for the update alone, in which each loop runs up to its bound.
	MostUpdateWork float64

	// Obstacle is the operation that keeps the most work from being divided. It is nil if all whole work depends only
	// on the state and on sums.
	Obstacle *Obstacle
}

// A Round is the size of an exchange.
type Round struct {
	SumBytes    int // of all sums; each microbatch contributes as many
	GatherBytes int // of all gathers, with the parts of all microbatches
}

// An Obstacle is an operation that cannot run in each microbatch on its own, such as a sort along the batch.
type Obstacle struct {
	Code   program.Code
	Origin string       // the user's layer or function; may be empty
	Within program.Code // While or Conditional, if the operation keeps an enclosing one whole; otherwise empty
	Work   float64      // the part of Report.WholeWork that it and its users do
}

// String names the operation, as in "reduce in batch_normalization, inside a while".
func (o *Obstacle) String() string {
	name := (&program.Op{Code: o.Code, Origin: o.Origin}).String()
	if o.Within != "" {
		return fmt.Sprintf("%s, inside a %s", name, o.Within)
	}
	return name
}

// Share returns the fraction of the work that is divided.
func (r Report) Share() float64 { return share(r.DividedWork, r.WholeWork) }

// ProductShare returns the fraction of the products that is divided, or 1 if there are none.
func (r Report) ProductShare() float64 { return share(r.DividedProducts, r.WholeProducts) }

func share(divided, rest float64) float64 {
	if rest == 0 {
		return 1
	}
	return divided / (divided + rest)
}

func newReport(p *Plan, g *lowered, s *schedule) Report {
	counts := make([]int, len(p.Local)) // of the microbatches of each variant
	for _, m := range p.Microbatches {
		counts[m.Variant]++
	}
	r := Report{Obstacle: findObstacle(g, s), MostUpdateWork: mostWorkOf(p.Update.Function)}
	divided, rest := work{}, workOfFunction(p.Update.Function)
	for _, stage := range p.Stages {
		rest = rest.plus(workOfFunction(stage.Prepare.Function))
		for variant, call := range stage.Compute {
			divided = divided.plus(workOfFunction(call.Function).times(counts[variant]))
		}
		r.Rounds = append(r.Rounds, Round{p.bytesOf(stage.Exchange.Sums), p.bytesOf(stage.Exchange.Gathers)})
	}
	r.DividedWork, r.DividedProducts = divided.total(), divided.products
	r.WholeWork, r.WholeProducts = rest.total(), rest.products
	return r
}

func (p *Plan) bytesOf(transfers []Transfer) (bytes int) {
	for _, t := range transfers {
		bytes += p.Shared[t.Whole].Bytes()
	}
	return bytes
}

// findObstacle charges each shared operation to the earliest obstacle from which shared operations lead to it, and
// returns the obstacle with the most work. A path through a single number does not count. Such a number, as a learning
// rate that comes with the batch, never keeps its users from being divided.
func findObstacle(g *lowered, s *schedule) *Obstacle {
	causes := make([]int, len(g.Ops)) // of each operation: the index of its obstacle, or len(g.Ops)
	charged := make([]float64, len(g.Ops))
	worst := none
	for i := range g.Ops {
		op := &g.Ops[i]
		causes[i] = len(g.Ops)
		if g.sites[g.firsts[i]] != shared {
			continue
		}
		if g.obstacles[i] != nil {
			causes[i] = i
		}
		for _, arg := range op.Args {
			if producer := g.producers[arg]; producer >= 0 && g.shapes[arg].Len() > 1 {
				causes[i] = min(causes[i], causes[producer])
			}
		}
		if cause := causes[i]; cause < len(g.Ops) && s.stages[i] != none {
			charged[cause] += workOf(op, g.shapes).total()
			if worst == none || charged[cause] > charged[worst] {
				worst = cause
			}
		}
	}
	if worst == none {
		return nil
	}
	culprit, outer := g.obstacles[worst], &g.Ops[worst]
	o := &Obstacle{Code: culprit.Code, Origin: culprit.Origin, Work: charged[worst]}
	if culprit.Code != outer.Code {
		o.Within = outer.Code
	}
	if o.Origin == "" {
		o.Origin = outer.Origin
	}
	return o
}
