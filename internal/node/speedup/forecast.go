package speedup

import (
	"math"
	"time"
)

// Forecast estimates the remaining time of a run. It measures separate prices for three kinds of work: training on a sample, validating a
// sample, and computing the features of a sample in a frozen backbone, which is due only until they are cached.
//
// A node sees only the progress of its own share of a step, and may then wait much longer for other nodes or the network. So prices and
// the rate come from complete steps, as soon as there is one.
type Forecast struct {
	Features float64 // samples whose features the cache lacks at the start; 0 without a frozen backbone
	Spill    float64 // the fraction of them that doesn't fit into the cache, and is computed in every epoch

	last              Point
	most              float64 // samples that were left at the start
	nodes             int     // on which the tallies were measured
	train, validation meter
	recent            meter // like train, but over a short time, and with the time that retries have lost

	// The seconds in which these nodes have only validated, and all their other seconds.
	validating, training float64
}

// Point is the progress of a run at some time.
type Point struct {
	At                time.Time
	Version           uint64  // of the state
	Nodes             int     // that train; 0 during a pause
	Train, Validation float64 // samples that are left, including those of the current step that are not computed yet
	Update            float64 // training samples in the current step or round
	Validating        bool

	// Busy is the time that this node has spent on microbatches, and Backbone the part of it spent waiting for features. Both are summed
	// over threads.
	Busy, Backbone time.Duration
}

// meter measures a kind of work.
type meter struct {
	complete tally // up to the last state change
	running  tally // since then
	changes  int   // intervals that have ended with one
}

// tally holds sums over time, in which the past has less weight.
type tally struct {
	age               float64 // seconds, all with the same weight
	seconds           float64
	samples, features float64
	busy, backbone    float64 // see Point
}

// RateHorizon is the time in seconds over which a throughput is averaged, unless two updates take longer.
const RateHorizon = 3

// Times in seconds. Prices are averaged over the time measured so far, up to an hour, so that the ETA of a long run is steady.
const (
	minHorizon, maxHorizon = 5, 3600
	minMeasured            = 0.15 // before there is an estimate
	minValidated           = 2    // before the price of validation counts as measured

	minPart = 0.05 // of the first update, before there is an estimate: the operations of a model take very different times

	// forwardShare is the price of validation relative to training, until it is measured: about a third if all weights are trained, and a
	// half with adapters.
	forwardShare = 0.4
)

// Observe records a point. It should be called several times a second.
func (f *Forecast) Observe(p Point) {
	last := f.last
	// A retry is no progress until it has overtaken the attempt before it. Meanwhile the ETA stands still.
	retrying := p.Version == last.Version && p.Nodes == last.Nodes && p.Train+p.Validation > last.Train+last.Validation
	if retrying {
		p.Train, p.Validation = last.Train, last.Validation
	}
	f.last, f.most = p, max(f.most, p.Train+p.Validation)
	if p.Nodes == 0 || last.Nodes == 0 {
		f.train.running, f.validation.running, f.recent.running = tally{}, tally{}, tally{} // the attempt is lost
		return
	}
	if p.Train+p.Validation == 0 { // early stopping drops the samples that were left, so they are no progress
		return
	}
	features := f.featuresLeft(last) - f.featuresLeft(p)
	if cached := features > 0 && f.featuresLeft(p) == 0; cached || p.Nodes != f.nodes {
		f.nodes, f.train, f.validation, f.recent = p.Nodes, meter{}, meter{}, meter{}
		f.validating, f.training = 0, 0
		return
	}
	// The work that is left grows in a rollback.
	train, validation := tally{samples: max(0, last.Train-p.Train)}, tally{samples: max(0, last.Validation-p.Validation)}
	spent := &train
	if last.Validating {
		spent = &validation
	}
	spent.seconds, spent.features = p.At.Sub(last.At).Seconds(), max(0, features)
	spent.busy, spent.backbone = (p.Busy - last.Busy).Seconds(), (p.Backbone - last.Backbone).Seconds()
	if last.Validating && train.samples == 0 {
		f.validating += spent.seconds
	} else { // with short epochs, an interval has both steps and validations
		f.training += spent.seconds
		f.recent.running.add(tally{seconds: spent.seconds, samples: train.samples}, math.Inf(1))
	}
	if !retrying { // retries are too rare to predict
		f.train.running.add(train, math.Inf(1))
		f.validation.running.add(validation, math.Inf(1))
	}
	if p.Version != last.Version {
		f.train.settle(f.train.complete.horizon())
		f.validation.settle(f.validation.complete.horizon())
		f.recent.settle(max(RateHorizon, 2*f.recent.running.seconds))
	}
}

// settle ends the running interval at a state change. The first one counts only until there is a second, since it includes the time of
// touching memory and filling caches.
func (m *meter) settle(horizon float64) {
	if m.running.seconds == 0 {
		return
	}
	m.changes++
	if m.changes == 2 {
		m.complete = tally{age: m.complete.age}
	}
	m.complete.add(m.running, horizon)
	m.running = tally{}
}

// measured returns the complete work or, before there is any, the running work if that has enough samples.
func (m *meter) measured(enough float64) tally {
	if m.complete.samples == 0 && m.running.samples >= enough {
		return m.running
	}
	return m.complete
}

// featuresLeft returns the number of times that the backbone still has to compute a sample.
func (f *Forecast) featuresLeft(p Point) float64 {
	left := p.Train + p.Validation
	unseen := min(max(f.Features-(f.most-left), 0), left)
	return unseen + float64(f.Spill*(left-unseen))
}

// Left returns the remaining time in seconds, or 0 if it is not known.
func (f *Forecast) Left() float64 {
	p, t := f.last, f.train.measured(minPart*f.last.Update)
	if p.Nodes == 0 || t.age < minMeasured || !t.known() {
		return 0
	}
	train, feature := t.prices()
	validation := forwardShare * train
	if v := f.validation.measured(0); v.age >= minValidated && v.known() {
		validation, _ = v.prices()
	}
	return float64(p.Train*train) + float64(p.Validation*validation) + float64(f.featuresLeft(p)*feature)
}

// Rate returns the training samples per second of wall-clock time. The time of long validations is spread over the
// steps, so that the rate is steady. It is 0 during a pause, and until a cluster has completed a step.
func (f *Forecast) Rate() float64 {
	p, m := f.last, f.recent
	t := m.measured(minPart * p.Update)
	if p.Nodes == 0 || t.age < minMeasured || p.Nodes > 1 && m.complete.samples == 0 {
		return 0
	}
	ifDoneNow := (m.complete.samples + p.Update) / (m.complete.seconds + m.running.seconds) // lower if the step is overdue
	return min(t.samples/t.seconds, ifDoneNow) * f.training / (f.training + f.validating)
}

// known reports whether there are prices. With a backbone, that takes a complete microbatch.
func (t tally) known() bool { return t.samples > 0 && (t.features == 0 || t.busy > 0) }

// prices returns the seconds for a sample whose features are cached, and those for the features of a sample.
func (t tally) prices() (sample, feature float64) {
	if t.features == 0 {
		return t.seconds / t.samples, 0
	}
	backbone := t.seconds * t.backbone / t.busy
	return (t.seconds - backbone) / t.samples, backbone / t.features
}

func (t tally) horizon() float64 { return min(max(t.age, minHorizon), maxHorizon) }

// add adds an interval. The weight of the past decays exponentially, with a time constant of horizon seconds.
func (t *tally) add(o tally, horizon float64) {
	sum := func(past, x float64) float64 { return past/(1+o.seconds/horizon) + x }
	*t = tally{
		t.age + o.seconds, sum(t.seconds, o.seconds), sum(t.samples, o.samples), sum(t.features, o.features),
		sum(t.busy, o.busy), sum(t.backbone, o.backbone),
	}
}
