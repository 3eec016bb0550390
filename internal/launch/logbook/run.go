package logbook

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/sys/proc"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// run joins the entries and the parts. Its ID differs for each process of the client.
func (b *Book) run() observe.Run {
	var r observe.Run
	if len(b.parts) > 0 && b.parts[0].Curves {
		r = b.fromJournals()
	} else {
		r = b.fromEntries()
	}
	r.ID, r.Name = fmt.Sprint(b.begin.PID, " ", b.begin.Time), b.begin.Name
	r.Nodes = b.nodes()
	b.setState(&r)
	return r
}

// fromJournals returns a run whose parts have the curves. The client has only amended them.
func (b *Book) fromJournals() observe.Run {
	first := b.parts[0].run
	r := observe.Run{Layers: first.Layers, Settings: first.Settings, Given: first.Given}
	r.Progress = &observe.Progress{Epoch: 1}
	var steps curve
	for i, p := range b.parts {
		if p.history == nil {
			continue
		}
		start, end := r.Progress.At, b.endOf(i)
		p.addSteps(&steps, start, end)
		for _, e := range p.run.Epochs {
			e.Step, e.At = p.Step+e.Step, start+e.At
			if e.Step <= end {
				r.Epochs = append(r.Epochs, e)
			}
		}
		stepOf := func(e observe.Event) uint64 { return min(p.Step+e.Step, end) }
		r.Events = append(r.Events, p.events(i, start, stepOf)...)
		own := p.progress()
		own.Step, own.Steps, own.At = min(p.Step+own.Step, end), p.Step+own.Steps, start+own.At
		r.Progress = &own
		r.Scalars, r.Legend = addMetrics(r.Scalars, r.Legend, p.run.Legend)
	}
	r.Steps = steps.columns()
	r.Epochs = b.amended(r.Epochs, r.Legend, func(e entry) float64 { return steps.timeOf(e.Step) })
	return r
}

// addSteps adds the steps of a part to a curve, up to a step. start is the time at which its own clock begins.
func (p *part) addSteps(c *curve, start float64, end uint64) {
	s := cmp.Or(p.run.Steps, &observe.Steps{})
	for i, step := range s.Step {
		if p.Step+step <= end {
			means := map[string]mean{lossName: {float64(s.Loss[i]), 1}}
			c.add(point{step: p.Step + step, at: start + s.At[i], rate: s.Rate[i], world: s.World[i], means: means})
		}
	}
}

// endOf returns the last step of a part that counts. Its nodes may have been ahead of the client.
func (b *Book) endOf(i int) uint64 {
	switch {
	case i < len(b.parts)-1:
		return b.parts[i+1].Step
	case b.state.State == finished:
		return b.state.Step
	}
	return math.MaxUint64
}

// addMetrics returns the scalars and the legend of a run with those of a further part.
func addMetrics(scalars []string, l, further *legend.Legend) ([]string, *legend.Legend) {
	all := *cmp.Or(l, further)
	if l == nil {
		all.Metrics = nil
	}
	for _, m := range further.Metrics {
		if !slices.Contains(scalars, m.Name) {
			scalars, all.Metrics = append(scalars, m.Name), append(slices.Clip(all.Metrics), m)
		}
	}
	return scalars, &all
}

// fromEntries returns a run whose client has given all results.
func (b *Book) fromEntries() observe.Run {
	r := observe.Run{Legend: &b.legend}
	for _, m := range b.legend.Metrics {
		r.Scalars = append(r.Scalars, m.Scalar)
	}
	r = r.Shown()
	b.steps.measureRates()
	r.Steps = b.steps.columns()
	last := b.steps.last()
	r.Progress = &observe.Progress{Step: last.step, At: max(last.at, b.latest.At), Rate: last.rate, World: 1}
	for i, p := range b.parts {
		start := p.At - p.elapsed(p.time())
		stepOf := func(e observe.Event) uint64 { return stepAt(r.Steps, e.At) }
		r.Events = append(r.Events, p.events(i, start, stepOf)...)
		setWorld(r.Steps, p, start)
		r.Progress.World = cmp.Or(p.progress().World, r.Progress.World)
	}
	r.Epochs = b.amended(nil, r.Legend, func(e entry) float64 { return e.At })
	if len(r.Epochs) > 0 && r.Epochs[0].Number == 0 {
		r.Base, r.Epochs = r.Epochs[0].Values, r.Epochs[1:]
	}
	r.Progress.Epoch = len(r.Epochs)
	if len(r.Epochs) == 0 || r.Epochs[len(r.Epochs)-1].Step < last.step {
		r.Progress.Epoch++
	}
	return r
}

// stepAt returns the last step that has ended by a time.
func stepAt(s *observe.Steps, at float64) uint64 {
	if s == nil {
		return 0
	}
	if i, _ := slices.BinarySearch(s.At, at); i > 0 {
		return s.Step[i-1]
	}
	return 0
}

// setWorld sets the number of nodes of the steps from a part on. start is the time at which its own clock begins.
func setWorld(s *observe.Steps, p *part, start float64) {
	own, j := p.run.Steps, 0
	for i := 0; s != nil && i < len(s.Step); i++ {
		if s.Step[i] <= p.Step || own == nil {
			s.World[i] = max(1, s.World[i])
			continue
		}
		for j+1 < len(own.At) && start+own.At[j+1] <= s.At[i] {
			j++
		}
		s.World[i] = own.World[j]
	}
}

// amended returns some epochs with what the client has said of them, and with those that only the client knows.
func (b *Book) amended(known []observe.Epoch, l *legend.Legend, timeOf func(entry) float64) []observe.Epoch {
	all := map[int]observe.Epoch{}
	for _, e := range known {
		all[e.Number] = e
	}
	for number, said := range b.epochs {
		e, isKnown := all[number]
		if !isKnown || e.Step != said.Step { // the client has ended it early
			e = observe.Epoch{Number: number, Step: said.Step, At: timeOf(said), LR: train.Number(math.NaN())}
		}
		values := map[string]train.Number{}
		maps.Copy(values, e.Values)
		for _, m := range cmp.Or(l, &legend.Legend{}).Metrics {
			for _, prefix := range []string{"", "val_"} {
				if value, has := said.Values[prefix+m.Key]; has {
					values[prefix+m.Name] = value
				}
			}
		}
		e.Values, e.LR = values, *cmp.Or(said.LR, &e.LR)
		all[number] = e
	}
	return slices.SortedFunc(maps.Values(all), func(a, b observe.Epoch) int { return cmp.Compare(a.Number, b.Number) })
}

// events returns those of the part with a number. start is the time at which its own clock begins.
func (p *part) events(number int, start float64, stepOf func(observe.Event) uint64) (all []observe.Event) {
	for _, e := range p.run.Events {
		e.ID, e.At = fmt.Sprint(number, " ", e.ID), max(0, start+e.At)
		e.Step = stepOf(e)
		all = append(all, e)
	}
	return all
}

// nodes returns those of the latest part that has any.
func (b *Book) nodes() []observe.Node {
	for _, p := range slices.Backward(b.parts) {
		if p.run.Nodes != nil {
			return p.run.Nodes
		}
	}
	return nil
}

// setState sets the state of a run, and all that follows from it.
func (b *Book) setState(r *observe.Run) {
	last, p := cmp.Or(b.lastPart(), &part{}), r.Progress
	r.State, r.Error = cmp.Or(b.state.State, training), b.state.Error
	nodesTrain := last.run.State == training
	switch {
	case r.State == finished:
		r.Result = &observe.Result{ModelSHA256: b.state.Model, BestEpoch: b.state.Epoch}
		p.Steps = p.Step
	case b.hasEnded():
	case b.clientIsGone() && !(last.Curves && nodesTrain): // hosts keep training on stored data
		r.State, r.Waiting = unreachable, "Python was killed, or is out of reach"
	case r.State == waiting:
		r.Waiting = "the script"
	case r.State == evaluating:
		r.State, p.Doing = training, evaluating
	case r.Steps == nil && !nodesTrain:
		r.State = starting
	}
	if r.State != training {
		p.Rate, p.Left, p.Doing, p.Part = 0, 0, "", 0
	}
	if r.State == waiting {
		p.At = max(p.At, b.latest.At+math.Floor(time.Since(b.latest.time()).Seconds()))
	}
}

// silence is the time after which a client on another machine counts as gone, unless its nodes are up.
const silence = 10 * time.Minute

// clientIsGone reports whether the process that writes the logbook has ended.
func (b *Book) clientIsGone() bool {
	if own, err := os.Hostname(); err == nil && strings.EqualFold(own, b.begin.Host) {
		return proc.IsGone(b.begin.PID)
	}
	return cmp.Or(b.lastPart(), &part{}).run.State != training && time.Since(b.latest.time()) > silence
}
