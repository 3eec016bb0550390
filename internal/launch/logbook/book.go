package logbook

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// A Book follows a logbook and the journals of its runs. It is not safe for concurrent use.
type Book struct {
	dir  rundir.Dir
	tail tail
	told
}

// told is what the entries have said so far.
type told struct {
	begin, state entry
	latest       entry // with a time
	legend       legend.Legend
	parts        []*part
	steps        curve
	epochs       map[int]entry
}

// Open opens the logbook of a directory. The error wraps fs.ErrNotExist if there is none.
func Open(dir rundir.Dir) (*Book, error) {
	b := &Book{dir: dir, tail: tail{path: dir.Logbook()}}
	if err := b.readEntries(); b.begin.T == "" {
		return nil, cmp.Or(err, fmt.Errorf("%s is not a logbook", dir.Logbook()))
	}
	return b, nil
}

// Read returns the present state of the run, as [observe.Run.Shown] does. With an error, it returns all that it can.
func (b *Book) Read() (observe.Run, error) {
	errs := []error{b.readEntries()}
	for i, p := range b.parts {
		errs = append(errs, p.read(i < len(b.parts)-1))
	}
	return b.run(), errors.Join(errs...)
}

func (b *Book) readEntries() error { return b.tail.next(func() { b.told = told{} }, b.add) }

func (b *Book) add(e *entry) {
	if e.Time > 0 {
		b.latest = *e
	}
	switch e.T {
	case "begin":
		b.begin = *e
	case "legend":
		b.addLegend(cmp.Or(e.Legend, &legend.Legend{}))
	case "run":
		b.addRun(e)
	case "kept":
		if p := b.lastPart(); p != nil && p.Run == e.Run && isName(e.Kept) {
			p.Run = "" // the next run may get the same directory
			b.vacate(b.dir.Node(e.Kept))
			p.move(b.dir.Node(e.Kept))
		}
	case "step":
		b.addStep(e)
	case "epoch":
		b.addEpoch(e)
	case "state":
		b.state = *e
	}
}

// isName reports whether a path stays in its directory. A logbook may come from someone else.
func isName(path string) bool {
	return filepath.IsLocal(path) && filepath.Base(path) == path && path != "."
}

func (b *Book) lastPart() *part {
	if len(b.parts) == 0 {
		return nil
	}
	return b.parts[len(b.parts)-1]
}

func (b *Book) addRun(e *entry) {
	if last := b.lastPart(); isName(e.Run) && (last == nil || last.Run != e.Run) { // a later process may resume it
		dir := b.dir.Node("..").Node(e.Run)
		b.vacate(dir)
		b.parts = append(b.parts[max(0, len(b.parts)+1-maxParts):], &part{entry: *e, dir: dir})
	}
}

// These limit the memory that a logbook can take.
const (
	maxMetrics = 64   // the page draws fewer
	maxParts   = 4096 // the latest ones
)

// vacate forgets the part that had a directory before another one, so that no journal is held twice.
func (b *Book) vacate(dir rundir.Dir) {
	b.parts = slices.DeleteFunc(b.parts, func(p *part) bool { return p.dir == dir })
}

func (b *Book) addLegend(l *legend.Legend) {
	for _, m := range l.Metrics {
		isSame := func(known legend.Metric) bool { return known.Name == m.Name }
		if len(b.legend.Metrics) < maxMetrics && !slices.ContainsFunc(b.legend.Metrics, isSame) {
			b.legend.Metrics = append(b.legend.Metrics, m)
		}
	}
	if l.Layers != nil {
		b.legend.Layers = l.Layers
	}
	if l.Settings != nil {
		b.legend.Settings = l.Settings
	}
	if l.Terms != nil {
		b.legend.Terms = l.Terms
	}
}

func (b *Book) addStep(e *entry) {
	p := point{step: max(e.Step, 1), at: e.At, samples: e.Samples, means: map[string]mean{}}
	for _, m := range b.legend.Metrics {
		if value, has := e.Values[m.Key]; has {
			p.means[m.Name] = mean{float64(value), 1}
		}
	}
	b.steps.add(p)
}

func (b *Book) addEpoch(e *entry) {
	known := b.epochs[e.Epoch]
	values := map[string]train.Number{}
	maps.Copy(values, known.Values)
	maps.Copy(values, e.Values)
	e.Values, e.LR = values, cmp.Or(e.LR, known.LR)
	if b.epochs == nil {
		b.epochs = map[int]entry{}
	}
	b.epochs[e.Epoch] = *e
}

// hasEnded reports whether the client has said how the run has ended.
func (b *Book) hasEnded() bool { return slices.Contains([]string{finished, stopped}, b.state.State) }
