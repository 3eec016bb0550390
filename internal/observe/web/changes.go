package web

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// line is the wire form of an observe.Update.
type line struct {
	Runs   []runLine       `json:"runs,omitempty"`
	Search *observe.Search `json:"search,omitempty"`
	Pages  []string        `json:"pages,omitempty"`
	Reset  bool            `json:"reset,omitempty"`
}

// runLine is the wire form of an observe.Run. The reader keeps absent fields, so the end of waiting or of an
// error is sent as an empty string.
type runLine struct {
	observe.Run
	Waiting *string `json:"waiting,omitempty"`
	Error   *string `json:"error,omitempty"`
}

// changes returns the difference between two Updates.
func changes(from, to observe.Update) (l line) {
	if !continues(from, to) {
		from, l.Reset = observe.Update{}, true
	}
	known := map[string]observe.Run{}
	for _, r := range from.Runs {
		known[r.ID] = r
	}
	for _, r := range to.Runs {
		if c := runChanges(known[r.ID], r); !reflect.DeepEqual(c, runLine{Run: observe.Run{ID: r.ID}}) {
			l.Runs = append(l.Runs, c)
		}
	}
	replace(&l.Search, from.Search, to.Search)
	replace(&l.Pages, from.Pages, to.Pages)
	return l
}

// continues reports whether a reader can merge the changes between two Updates. It cannot if a run is gone or has lost
// steps or epochs, since a reader removes nothing.
func continues(from, to observe.Update) bool {
	later := map[string]observe.Run{}
	for _, r := range to.Runs {
		later[r.ID] = r
	}
	return !slices.ContainsFunc(from.Runs, func(r observe.Run) bool {
		now, isShown := later[r.ID]
		return !isShown || lastStep(now) < lastStep(r) || len(now.Epochs) < len(r.Epochs)
	})
}

// lastStep returns the last step of a run's curves, or 0 if it has none.
func lastStep(r observe.Run) uint64 {
	if r.Steps == nil || len(r.Steps.Step) == 0 {
		return 0
	}
	return r.Steps.Step[len(r.Steps.Step)-1]
}

// empty reports whether nothing has changed.
func (l line) empty() bool { return l.Runs == nil && l.Search == nil && l.Pages == nil && !l.Reset }

// runChanges is changes for a run.
func runChanges(from, to observe.Run) runLine {
	c := runLine{Run: observe.Run{ID: to.ID}}
	if from.ID == "" || from.Waiting != to.Waiting {
		c.Waiting = &to.Waiting
	}
	if from.ID == "" || from.Error != to.Error {
		c.Error = &to.Error
	}
	replace(&c.Name, from.Name, to.Name)
	replace(&c.Job, from.Job, to.Job)
	replace(&c.State, from.State, to.State)
	replace(&c.Progress, from.Progress, to.Progress)
	replace(&c.Result, from.Result, to.Result)
	replace(&c.Scalars, from.Scalars, to.Scalars)
	replace(&c.Nodes, from.Nodes, to.Nodes)
	replace(&c.Speedup, from.Speedup, to.Speedup)
	replace(&c.Classes, from.Classes, to.Classes)
	replace(&c.PositiveClass, from.PositiveClass, to.PositiveClass)
	replace(&c.Tokens, from.Tokens, to.Tokens)
	replace(&c.Base, from.Base, to.Base)
	replace(&c.Periods, from.Periods, to.Periods)
	replace(&c.Confused, from.Confused, to.Confused)
	replace(&c.Layers, from.Layers, to.Layers)
	replace(&c.Settings, from.Settings, to.Settings)
	replace(&c.Given, from.Given, to.Given)
	replace(&c.Legend, from.Legend, to.Legend)
	c.Samples = newPredictions(from.Samples, to.Samples)
	c.Epochs = newEpochs(from.Epochs, to.Epochs)
	c.Steps = newSteps(from.Steps, to.Steps)
	c.Events = newEvents(from.Events, to.Events)
	return c
}

// replace sets a field if its value has changed. That costs little for slices and maps that are still the same.
func replace[T any](field *T, from, to T) {
	if !reflect.DeepEqual(from, to) {
		*field = to
	}
}

// newEpochs returns the epochs that are new or have gained values, like those that are at first missing from a journal.
func newEpochs(from, to []observe.Epoch) (added []observe.Epoch) {
	for _, e := range to {
		for len(from) > 0 && from[0].Number < e.Number {
			from = from[1:]
		}
		if len(from) == 0 || !sameEpoch(from[0], e) {
			added = append(added, e)
		}
	}
	return added
}

// sameEpoch compares two epochs. A client may have amended what the nodes have reported.
func sameEpoch(a, b observe.Epoch) bool {
	same := func(x, y train.Number) bool { return cmp.Compare(x, y) == 0 } // also if both are NaN
	isSamePlace := a.Number == b.Number && a.Step == b.Step && a.At == b.At
	return isSamePlace && same(a.LR, b.LR) && maps.EqualFunc(a.Values, b.Values, same)
}

// newSteps returns the points that are new, whose time changed because a pause was detected, or whose number of nodes
// has arrived late. The reader keeps points that have disappeared.
func newSteps(from, to *observe.Steps) *observe.Steps {
	if from == nil || to == nil {
		return to
	}
	added, i := &observe.Steps{}, 0
	if to.Values != nil {
		added.Values = map[string][]train.Number{}
	}
	for j, step := range to.Step {
		for i < len(from.Step) && from.Step[i] < step {
			i++
		}
		if i < len(from.Step) && from.Step[i] == step && from.At[i] == to.At[j] && from.World[i] == to.World[j] {
			continue
		}
		added.Step = append(added.Step, step)
		added.At = append(added.At, to.At[j])
		added.Loss = append(added.Loss, to.Loss[j])
		added.Rate = append(added.Rate, to.Rate[j])
		added.World = append(added.World, to.World[j])
		for name, column := range to.Values {
			added.Values[name] = append(added.Values[name], column[j])
		}
	}
	if added.Step == nil {
		return nil
	}
	return added
}

// newEvents returns the events that are new or have changed. They can be at any position, since the clocks of
// nodes differ.
func newEvents(from, to []observe.Event) (added []observe.Event) {
	if slices.Equal(from, to) {
		return nil
	}
	known := map[string]observe.Event{}
	for _, e := range from {
		known[e.ID] = e
	}
	for _, e := range to {
		if known[e.ID] != e {
			added = append(added, e)
		}
	}
	return added
}

// newPredictions returns the predictions of the epochs that are new. They may be anywhere: see samples.Results.Restored.
func newPredictions(from, to *observe.Predictions) *observe.Predictions {
	if from == nil || to == nil {
		return to
	}
	known := map[int]bool{from.Epoch: true}
	for _, p := range from.Earlier {
		known[p.Epoch] = true
	}
	added := *to
	added.Earlier = slices.DeleteFunc(slices.Clone(to.Earlier), func(p observe.Predictions) bool { return known[p.Epoch] })
	sameText := func(a, b observe.Prediction) bool { return a.Text == b.Text } // the IDs of a row may come later
	if known[to.Epoch] && len(added.Earlier) == 0 && slices.EqualFunc(from.Samples, to.Samples, sameText) {
		return nil
	}
	return &added
}
