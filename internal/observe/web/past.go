package web

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/panics"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// past is the history of a run that a late node has copied from an older one. It is also saved, so it survives a restart of all nodes.
type past struct {
	Run   observe.Run `json:"run"`                        // up to the time of the copy
	Shift float64     `json:"seconds_before_the_journal"` // offset from the time in this node's journal to the time of the run
}

// PastName is the name of the live page's payload that nodes exchange.
const PastName = "page"

const (
	pastTimeout = time.Minute     // for one backfill
	maxAsked    = 8               // nodes per backfill
	settleTime  = 5 * time.Second // until nodes that started together have agreed on the state to resume from
)

// isLate reports whether this node is a member, and whether another node has been one for longer.
func isLate(s *train.Status) (member, late bool) {
	var own uint64
	first := uint64(math.MaxUint64)
	for _, m := range slices.Concat(s.Members, s.Others) {
		switch {
		case m.Self:
			own = m.Entry
		case m.Entry > 0:
			first = min(first, m.Entry)
		}
	}
	return own > 0, first < cmp.Or(own, math.MaxUint64)
}

// backfill copies the past from other nodes until ctx ends:
//
//   - on a late node, as soon as another node trains, and again when this one is a member, since its journal is complete from then on;
//   - on a new node among nodes that resume a run together, once they have agreed on the state;
//   - on standby, when the page is read, but only once for each copied state, which limits the traffic on a slow link.
func (n *Node) backfill(ctx context.Context) {
	var settled <-chan time.Time
	joined, known, version := n.joined, false, uint64(0)
	for {
		select {
		case <-joined:
			switch member, late := isLate(n.status.Load()); {
			case member && !late:
				joined, settled = nil, time.After(settleTime)
			case late && (member || !known):
				if known = n.askForPast(ctx) || known; member && known {
					joined = nil
				}
			}
		case <-settled:
			if n.status.Load().Progress.Step > 0 && !hasBeginning(n.past.Load().with(n.journal.now(ctx)).Steps) {
				n.askForPast(ctx)
			}
		case <-n.read:
			if v := n.status.Load().Progress.Transition; v != version {
				version = v
				n.askForPast(ctx)
			}
		case <-ctx.Done():
			return
		}
	}
}

// askForPast asks other nodes until one has the start of the run. It reports whether any node answered.
func (n *Node) askForPast(ctx context.Context) (known bool) {
	ctx, cancel := context.WithTimeout(ctx, pastTimeout)
	defer cancel()
	asked := 0
	n.cfg.Ask(ctx, PastName, 0, func(node string, answer []byte) bool {
		asked++
		if err := n.take(ctx, answer); err != nil {
			n.cfg.Log.Debug("a peer sent an invalid history of the run", "peer", node, "error", err)
		} else {
			known = true
		}
		return known && hasBeginning(n.past.Load().Run.Steps) || asked == maxAsked
	})
	return known
}

// take merges the answer of another node into the past.
func (n *Node) take(ctx context.Context, answer []byte) error {
	p := &past{}
	if err := json.Unmarshal(answer, &p.Run); err != nil {
		return err
	}
	if p.Run.Progress == nil {
		return errors.New("it has no elapsed time")
	}
	own := n.journal.now(ctx)
	if known := n.past.Load().with(own); hasBeginning(known.Steps) && !hasBeginning(p.Run.Steps) { // the others were started later
		p.Run = (&past{Run: known, Shift: known.Progress.At - p.Run.Progress.At}).with(p.Run)
	}
	if own.Progress != nil {
		p.Shift = p.Run.Progress.At - own.Progress.At
	}
	if n.cfg.Samples != nil {
		n.cfg.Samples.Inherit(p.Run)
		p.Run.Samples, p.Run.Confused, p.Run.Classes = nil, nil, nil
	}
	n.past.Store(p)
	if err := files.WriteJSON(rundir.Dir(n.cfg.Dir).Past(), p); err != nil {
		n.cfg.Log.Warn("cannot save the copied history; the live page will lose the start of the run if all nodes are stopped", "error", err)
	}
	return nil
}

// Past returns the history of the run so far, for nodes that join later. It serves PastName.
func (n *Node) Past(ctx context.Context, _ int64) ([]byte, error) {
	defer panics.Log(n.cfg.Log, "the live page")
	r := n.past.Load().with(n.journal.now(ctx))
	n.addSamples(&r)
	return json.Marshal(observe.Run{
		ID: r.ID, Epochs: r.Epochs, Steps: r.Steps, Events: r.Events, Progress: r.Progress, Samples: r.Samples, Confused: r.Confused, Classes: r.Classes,
	})
}

// with returns the past extended by this node's journal. Without a past, the journal is complete.
func (p *past) with(own observe.Run) observe.Run {
	if p == nil || own.ID != "" && own.ID != p.Run.ID { // of another run in the same directory
		return own
	}
	r := own
	if own.Progress != nil {
		progress := *own.Progress
		progress.At += p.Shift
		r.Progress = &progress
	}
	r.Steps = joinSteps(p.Run.Steps, own.Steps, p.Shift)
	r.Epochs, r.Events = slices.Clip(p.Run.Epochs), slices.Clip(p.Run.Events)
	for _, e := range own.Epochs {
		if !slices.ContainsFunc(p.Run.Epochs, func(old observe.Epoch) bool { return old.Number == e.Number }) {
			e.At += p.Shift
			r.Epochs = append(r.Epochs, e)
		}
	}
	for _, e := range own.Events {
		if !slices.ContainsFunc(p.Run.Events, func(old observe.Event) bool { return old.ID == e.ID }) {
			e.At += p.Shift
			r.Events = append(r.Events, e)
		}
	}
	return r
}

// hasBeginning reports whether the points include the start of the run. The first point covers at most a thousandth of all steps.
func hasBeginning(s *observe.Steps) bool {
	return s != nil && len(s.Step) > 0 && s.Step[0] <= max(1, s.Step[len(s.Step)-1]/1000)
}

// joinSteps returns the points of the past, followed by the later ones from this node's journal.
func joinSteps(old, own *observe.Steps, shift float64) *observe.Steps {
	if old == nil || own == nil || len(old.Step) == 0 {
		return cmp.Or(own, old)
	}
	from, found := slices.BinarySearch(own.Step, old.Step[len(old.Step)-1])
	if found {
		from++
	}
	all := &observe.Steps{
		Step: slices.Concat(old.Step, own.Step[from:]), At: slices.Concat(old.At, own.At[from:]), Loss: slices.Concat(old.Loss, own.Loss[from:]),
		Rate: slices.Concat(old.Rate, own.Rate[from:]), World: slices.Concat(old.World, own.World[from:]),
	}
	for i := range own.At[from:] {
		all.At[len(old.At)+i] += shift
	}
	return all
}
