package cores

import (
	"slices"
	"time"

	"github.com/dlnode/dlnode/bench/internal/table"
)

// Result is the result of Measure.
type Result struct {
	OneThread, TwoThreads time.Duration // of a step on real threads
	Handover              time.Duration
	Rows                  []Row // by ascending cores; one has two
}

// Row is a step on some cores.
type Row struct {
	Cores   int
	Alone   time.Duration // on one thread
	Compute Phase         // the microbatches of the slowest thread
	Update  Phase         // the checksums and the optimizer
}

// Phase is a part of a step.
type Phase struct {
	Work, OnCores, Serial time.Duration // time on one thread; time on the cores; the part of OnCores outside all loops
	Loops                 []Loop        // the longest first
}

// Loop holds the sums of the loops that one function begins.
type Loop struct {
	Name          string
	Count, Parts  int
	Work, OnCores time.Duration
}

// Bound returns the upper bound on the speedup over one thread.
func (r Row) Bound() float64 {
	return min(float64(r.Cores), float64(r.Alone)/float64(r.Compute.OnCores+r.Update.OnCores))
}

// Row returns the row with a number of cores, which must have been measured.
func (r Result) Row(cores int) Row {
	return r.Rows[slices.IndexFunc(r.Rows, func(row Row) bool { return row.Cores == cores })]
}

// Measured returns the speedup of two real threads.
func (r Result) Measured() float64 { return float64(r.OneThread) / float64(r.TwoThreads) }

// Estimate returns the expected speedup of a number of cores over one thread. See the package comment.
func (r Result) Estimate(cores int) float64 {
	lossOfTwo := max(0, r.Row(2).Bound()/r.Measured()-1)
	foreign := 1 - 1/float64(cores)
	return r.Row(cores).Bound() / (1 + 2*foreign*lossOfTwo)
}

// Tables returns one table with a row for each number of cores, and a second table with the longest loops for the last
// number.
func (r Result) Tables() []*table.Table {
	steps := table.New("cores", "one thread", "microbatches", "update", "of these, serial", "bound", "estimate")
	loops := table.New("loops of", "number", "parts of each", "one after another", "on the cores")
	if len(r.Rows) == 0 {
		return []*table.Table{steps, loops}
	}
	ms := func(d time.Duration) string { return table.Fixed(1000*d.Seconds(), 1) + " ms" }
	steps.Above = "One real thread takes " + ms(r.OneThread) + ", and two take " + ms(r.TwoThreads) +
		": a speedup of " + table.Fixed(r.Measured(), 2) + ". Handing over a part takes " + r.Handover.String() + "."
	for _, row := range r.Rows {
		c, u := row.Compute, row.Update
		bound, estimate := table.Fixed(row.Bound(), 2), table.Fixed(r.Estimate(row.Cores), 2)
		steps.Add(row.Cores, ms(row.Alone), ms(c.OnCores), ms(u.OnCores), ms(c.Serial+u.Serial), bound, estimate)
	}
	longest := r.Rows[len(r.Rows)-1].Compute.Loops
	for _, l := range longest[:min(len(longest), 24)] {
		loops.Add(l.Name, l.Count, l.Parts/l.Count, ms(l.Work), ms(l.OnCores))
	}
	return []*table.Table{steps, loops}
}
