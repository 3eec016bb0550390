package sample

import (
	"sort"

	"github.com/dlnode/dlnode/observe"
)

// Until returns a run as it was after a step. The nodes, layers and predictions are the same for any step.
func Until(r observe.Run, step uint64) observe.Run {
	n := sort.Search(len(r.Steps.Step), func(i int) bool { return r.Steps.Step[i] > step })
	r.Steps = between(r.Steps, 0, n)
	r.Epochs = r.Epochs[:sort.Search(len(r.Epochs), func(i int) bool { return r.Epochs[i].Step > step })]
	r.Events = r.Events[:sort.Search(len(r.Events), func(i int) bool { return r.Events[i].Step > step })]
	return moved(r, step)
}

// Since returns what has changed in a run from one step to another.
func Since(r observe.Run, from, to uint64) observe.Run {
	old, now := Until(r, from), Until(r, to)
	return observe.Run{
		ID: r.ID, State: now.State, Progress: now.Progress, Steps: between(now.Steps, len(old.Steps.Step), len(now.Steps.Step)),
		Epochs: now.Epochs[len(old.Epochs):], Events: now.Events[len(old.Events):],
	}
}

func between(s *observe.Steps, from, to int) *observe.Steps {
	return &observe.Steps{Step: s.Step[from:to], At: s.At[from:to], Loss: s.Loss[from:to], Rate: s.Rate[from:to], World: s.World[from:to]}
}

// moved sets the progress of a run that has come to a step.
func moved(r observe.Run, step uint64) observe.Run {
	p := *r.Progress
	p.Step = step
	p.Epoch = min(p.Epochs, int(step*uint64(p.Epochs)/p.Steps)+1)
	if n := len(r.Steps.Step); n > 0 {
		p.At, p.Rate, p.World = r.Steps.At[n-1], r.Steps.Rate[n-1], r.Steps.World[n-1]
		p.Left = p.At / float64(step) * float64(p.Steps-step)
	}
	r.Progress = &p
	if step < p.Steps {
		r.State, r.Result = "training", nil
	}
	return r
}
