package step

import (
	"fmt"
	"slices"
	"sync"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

// The batches of a pooled update show how much of their gradients is noise. The ratio of their mean squared norm to
// the squared norm of their mean is 1 without noise, and their number if all is noise (AdaScale, arXiv 2007.05105).
//
// A node estimates it from the batches that it computes on its CPU, and from a sample of the elements. That only
// informs the user: it is in no header and in no state.
const (
	// The forecast comes after a tenth of the run, but within these numbers of updates. It uses the later half of them.
	firstForecast, lastForecast = 128, 512
	fewestMeasured              = 32 // updates

	// Noise grows as a run converges, and the larger rate gains without any. So the gain in updates lies between the
	// ratio and the number of the batches, in their logarithms. The weight of the ratio is a fit (bench/keras.md).
	weightOfRatio = 0.6

	leastEfficiency = 0.5 // the gain for each machine, up to which a task can use them
	mostExtension   = 4   // the most machines that are forecast, for each pooled batch
)

// A squareMeter adds the squares of some elements of the gradients that an engine computes in an attempt.
type squareMeter struct {
	elements []int // ascending

	mu     sync.Mutex
	isSeen []bool // by element; a pass may deliver only the used rows of an embedding, which then does not count
	sum    float64
	units  int
}

// newSquareMeter returns nil unless the units of a task are the gradients of pooled batches.
func newSquareMeter(t *Task) *squareMeter {
	if t.scheme.batches() < 2 || t.scheme.mostLocalSteps() > 1 {
		return nil
	}
	elements := slices.Sorted(slices.Values(t.scheme.sample))
	return &squareMeter{elements: elements, isSeen: make([]bool, len(elements))}
}

func (m *squareMeter) reset(units int) {
	if m != nil {
		m.sum, m.units = 0, units
		clear(m.isSeen)
	}
}

// add takes the gradient of a unit from element lo on.
func (m *squareMeter) add(lo int, g []float32) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i, _ := slices.BinarySearch(m.elements, lo); i < len(m.elements) && m.elements[i] < lo+len(g); i++ {
		x := float64(g[m.elements[i]-lo])
		m.sum, m.isSeen[i] = m.sum+float64(x*x), true
	}
}

// squareOf returns the squared norm of the same elements in another vector.
func (m *squareMeter) squareOf(g []float32) (sum float64) {
	for i, at := range m.elements {
		if m.isSeen[i] {
			sum += float64(float64(g[at]) * float64(g[at]))
		}
	}
	return sum
}

// A NoiseWatch forecasts the gain of pooling, once. The zero value is ready for use.
type NoiseWatch struct {
	ofBatches, ofMean float64 // sums of squared norms
	updates           int     // in them
	isDone            bool
}

// Add is called before an attempt is committed, with this rank's contribution to it. It returns the forecast if that
// is due, and otherwise nil.
func (w *NoiseWatch) Add(t *Task, s *State, a *Attempt, vd *Verdict, c Contribution, mean Gradient) *GainForecast {
	m, batches := c.squares, t.scheme.batches()
	if w.isDone || m == nil || a.Kind != Update {
		return nil
	}
	due := min(max(t.expectedSteps(s)/10, uint64(firstForecast*batches)), uint64(lastForecast*batches))
	if s.Step < due/2 || s.Step >= due && w.updates == 0 { // in the second case, an earlier process has reported it
		*w = NoiseWatch{}
		return nil
	}
	if !vd.Skip && Microbatches(t, a) == batches && m.sum > 0 {
		toMean := t.scheme.divisor(t, a) / float64(batches)
		w.ofBatches += m.sum / float64(m.units)
		w.ofMean += float64(m.squareOf(mean.Dense) * toMean * toMean)
		w.updates++
	}
	if w.isDone = s.Step+Steps(t, a) >= due && w.updates >= fewestMeasured; !w.isDone {
		return nil
	}
	return &GainForecast{batches, min(max(w.ofBatches/w.ofMean, 1), float64(batches))}
}

// A GainForecast says what pooling gains, by the noise of the gradients.
type GainForecast struct {
	batches int
	ratio   float64 // from 1 to batches
}

// gain returns the number of updates with one batch that a pooled update is worth.
func (f GainForecast) gain() float64 {
	n := float64(f.batches)
	return n * fmath.Exp(weightOfRatio*fmath.Log(f.ratio/n))
}

// machines returns the number of batches up to which the gain of each is leastEfficiency. With the noise scale b, which
// is in batches, the ratio for m of them is m·(1+b)/(m+b).
func (f GainForecast) machines() float64 {
	n := float64(f.batches)
	scale := n * (f.ratio - 1) / (n - f.ratio) // infinite if all is noise
	ratioForEach := fmath.Exp(fmath.Log(leastEfficiency) / weightOfRatio)
	return 1/ratioForEach + float64(scale*(1/ratioForEach-1))
}

func (f GainForecast) String() string {
	machines := fmt.Sprintf("about %.0f", f.machines())
	if most := mostExtension * f.batches; f.machines() > float64(most) {
		machines = fmt.Sprintf("more than %d", most)
	}
	const text = "by the noise of the gradients, expect an update of %d batches to be worth about %.1f updates of one, " +
		"and this task to make good use of %s machines"
	return fmt.Sprintf(text, f.batches, f.gain(), machines)
}
