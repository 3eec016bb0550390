package web

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// past is what a node that has joined late knows from an older one. It is in a file, too, for the time after all nodes were stopped.
type past struct {
	Run   observe.Run `json:"run"`                        // until it joined
	Shift float64     `json:"seconds_before_the_journal"` // from the time of this node's journal to that of the run
}

// pastName is the file of a past in the directory of the node.
const pastName = "past.json"

// PastName is the name under which nodes ask each other for the past: see train.Past.
const PastName = "page"

// isLate reports whether this node is a member, and whether another one has trained for longer.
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

// inherit copies the past from other nodes: as soon as one trains, and again when this node is a member, since its journal has each step
// from then on.
func (n *Node) inherit(ctx context.Context) {
	for known := false; ; {
		if s := n.status.Load(); s != nil {
			member, late := isLate(s)
			if member && !late {
				n.inheritBeginning(ctx)
				return
			}
			if late && (member || !known) {
				known = n.askForPast(ctx) || known
			}
			if member && known {
				return
			}
		}
		select {
		case <-n.joined:
		case <-ctx.Done():
			return
		}
	}
}

// inheritOnStandby copies the past while the node is on standby and its page is read: once for each state that the node has copied,
// which bounds the cost to a slow link.
func (n *Node) inheritOnStandby(ctx context.Context) {
	for known := uint64(0); ; {
		select {
		case <-n.read:
		case <-ctx.Done():
			return
		}
		if version := n.status.Load().Progress.Transition; version != known {
			known = version
			n.askForPast(ctx)
		}
	}
}

// settled is how long it takes until nodes that have begun together know the state from which they go on.
const settled = 5 * time.Second

// inheritBeginning copies the past if all nodes have begun together in the middle of a run, and this one is new.
func (n *Node) inheritBeginning(ctx context.Context) {
	select {
	case <-time.After(settled):
	case <-ctx.Done():
		return
	}
	if n.status.Load().Progress.Step > 0 && !hasBeginning(n.past.Load().with(n.journal.now(ctx)).Steps) {
		n.askForPast(ctx)
	}
}

// mostAsked is the number of nodes that are asked for the beginning of a run.
const mostAsked = 8

// askForPast asks other nodes until one knows the beginning of the run. It reports whether any has answered.
func (n *Node) askForPast(ctx context.Context) (known bool) {
	ctx, cancel := context.WithTimeout(ctx, pastTimeout)
	defer cancel()
	asked := 0
	n.cfg.Ask(ctx, PastName, 0, func(node string, answer []byte) bool {
		asked++
		if err := n.take(ctx, answer); err != nil {
			n.cfg.Log.Debug("a node doesn't tell the past of the run", "peer", node, "error", err)
		} else {
			known = true
		}
		return known && hasBeginning(n.past.Load().Run.Steps) || asked == mostAsked
	})
	return known
}

// take takes the past from the answer of another node.
func (n *Node) take(ctx context.Context, answer []byte) error {
	p := &past{}
	if err := json.Unmarshal(answer, &p.Run); err != nil {
		return err
	}
	if p.Run.Progress == nil {
		return errors.New("it doesn't know the time")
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
	if err := p.save(n.cfg.Dir); err != nil {
		n.cfg.Log.Warn("the live page will lack the beginning of the run if all nodes are stopped", "error", err)
	}
	return nil
}

func (p *past) save(dir string) error {
	b, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return files.Replace(filepath.Join(dir, pastName), b)
}

// loadPast returns what an earlier process has saved, nil if there is nothing.
func loadPast(dir string) (*past, error) {
	b, err := os.ReadFile(filepath.Join(dir, pastName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	p := &past{}
	if err == nil {
		err = json.Unmarshal(b, p)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", pastName, err)
	}
	return p, nil
}

// Past returns what has happened in the run until now, for nodes that join later. It is a train.Teller for PastName.
func (n *Node) Past(ctx context.Context, _ int64) ([]byte, error) {
	r := n.past.Load().with(n.journal.now(ctx))
	n.addSamples(&r)
	return json.Marshal(observe.Run{
		ID: r.ID, Epochs: r.Epochs, Steps: r.Steps, Events: r.Events, Progress: r.Progress, Samples: r.Samples, Confused: r.Confused, Classes: r.Classes,
	})
}

// with returns the past with what this node's journal adds to it. Without a past, the journal has everything.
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

// hasBeginning reports whether points begin with the first steps of a run. The first point has at most a thousandth of all steps.
func hasBeginning(s *observe.Steps) bool {
	return s != nil && len(s.Step) > 0 && s.Step[0] <= max(1, s.Step[len(s.Step)-1]/1000)
}

// joinSteps returns the points of the past, and then the later ones of the own journal.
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
