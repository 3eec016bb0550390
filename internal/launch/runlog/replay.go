package runlog

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/launch/ui"
	"github.com/dlnode/dlnode/internal/node/journal"
)

// Replay recomputes a part of a run and compares it with the journals and checkpoints.
type Replay struct {
	Log         *Log
	Run         *step.Solo
	Checkpoints map[uint64]func() [32]byte // digests to compare with, by state version; zero for a corrupt checkpoint
	Progress    func(step uint64)          // called after each update; may be nil

	Compared   int               // state changes found in a journal
	Unrecorded int               // state changes found in none
	ByNode     map[string]uint64 // state changes found in the journal of each node
	Identical  []uint64          // state versions of the checkpoints that were reached and are equal
	Last       step.Recomputed   // the last update
}

// Difference is the first state change that differs from the journals or a checkpoint.
type Difference struct {
	Step  uint64   `json:"step"`
	Lines []string `json:"lines"` // a description
}

// To recomputes the run up to a step. It stops at the first difference, or at the end of the run.
func (p *Replay) To(ctx context.Context, last uint64) (*Difference, error) {
	if p.ByNode == nil {
		p.ByNode = map[string]uint64{}
	}
	for !p.Run.Done() && p.Run.Step() < last {
		got, err := p.Run.Compute(ctx)
		if err != nil {
			return nil, fmt.Errorf("recomputing the state change after step %d: %w", p.Run.Step(), err)
		}
		records := p.Log.steps[got.Transition]
		diff, err := p.compare(ctx, got, records)
		if diff != nil || err != nil {
			return diff, err
		}
		p.count(records)
		p.Run.Commit()
		if got.Kind == step.Update {
			p.Last = got
			if p.Progress != nil {
				p.Progress(got.Step)
			}
		}
		if diff := p.compareState(got); diff != nil {
			return diff, nil
		}
	}
	return nil, nil
}

func (p *Replay) count(records []*journal.Record) {
	if len(records) == 0 {
		p.Unrecorded++
		return
	}
	p.Compared++
	for _, r := range records {
		p.ByNode[r.Node]++
	}
}

// compare compares a recomputed state change with the records of the nodes.
func (p *Replay) compare(ctx context.Context, got step.Recomputed, records []*journal.Record) (*Difference, error) {
	d := &Difference{Step: firstStep(got)}
	d.add("%s (state version %d) differs", title(got), got.Transition)
	same := true
	for _, f := range []struct {
		name string
		of   func(*journal.Record) string
		want string
	}{
		{"state before", func(r *journal.Record) string { return r.Watch }, got.Watch},
		{"samples", func(r *journal.Record) string { return strconv.FormatUint(r.Samples, 10) }, strconv.FormatUint(got.Samples, 10)},
		{"gradient", func(r *journal.Record) string { return r.Gradient }, got.Gradient},
	} {
		if by := nodesByValue(records, f.of); len(by) > 1 || len(by) == 1 && by[f.want] == nil {
			same = false
			d.add("  %-13s %s; recomputed %s", f.name, describe(by), f.want)
		}
	}
	if same && partsAddUp(records) {
		return nil, nil
	}
	if got.Gradient == "" {
		return d, nil
	}
	return d, p.compareParts(ctx, d, got, records)
}

// firstStep returns the first step of a round, and the step of any other state change.
func firstStep(got step.Recomputed) uint64 { return got.Step + 1 - max(1, got.Steps) }

// units returns the name of a state change's units of work.
func units(got step.Recomputed) string {
	if got.Virtual {
		return "virtual workers"
	}
	return "microbatches"
}

func title(got step.Recomputed) string {
	if got.Steps > 1 {
		return fmt.Sprintf("the round of steps %d to %d", firstStep(got), got.Step)
	}
	if got.Kind == step.Update {
		return fmt.Sprintf("step %d", got.Step)
	}
	return fmt.Sprintf("the %s after step %d", got.Kind, got.Step)
}

// nodesByValue groups the nodes by a value in their records. It ignores records without the value.
func nodesByValue(records []*journal.Record, of func(*journal.Record) string) map[string][]string {
	by := map[string][]string{}
	for _, r := range records {
		if x := of(r); x != "" {
			by[x] = append(by[x], r.Node)
		}
	}
	return by
}

func describe(by map[string][]string) string {
	var parts []string
	for _, x := range slices.Sorted(maps.Keys(by)) {
		parts = append(parts, fmt.Sprintf("recorded %s by %s", x, strings.Join(slices.Compact(by[x]), ", ")))
	}
	return strings.Join(parts, ", ")
}

// groups partitions the records of a state change by the group of nodes that computed it. Several groups can compute the same one: in a
// network partition, or after a restart from an older checkpoint.
func groups(records []*journal.Record) map[string][]*journal.Record {
	by := map[string][]*journal.Record{}
	for _, r := range records {
		key := fmt.Sprint(r.Generation, r.World)
		if r.World == 1 {
			key += r.Node
		}
		by[key] = append(by[key], r)
	}
	return by
}

// partsAddUp reports whether the nodes' parts add up to the recorded gradient, for each group whose journals are all present.
func partsAddUp(records []*journal.Record) bool {
	for _, group := range groups(records) {
		if len(group) != group[0].World || group[0].Gradient == "" {
			continue
		}
		var sum uint64
		for _, r := range group {
			n, err := strconv.ParseUint(r.Own, 16, 64)
			if err != nil {
				return false
			}
			sum += n
		}
		if fmt.Sprintf("%016x", sum) != group[0].Gradient {
			return false
		}
	}
	return true
}

// compareParts recomputes each node's part of a gradient, and adds to d which parts are incorrect.
func (p *Replay) compareParts(ctx context.Context, d *Difference, got step.Recomputed, records []*journal.Record) error {
	all := groups(records)
	if step.SharesExchanges(p.Run) {
		d.add("  all microbatches share the statistics of synchronized layers, so one faulty node can spoil all")
	}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		group := all[key]
		slices.SortStableFunc(group, func(a, b *journal.Record) int { return a.Lo - b.Lo })
		d.add("  generation %d, %s:", group[0].Generation, ui.Plural(group[0].World, "node"))
		recorded := make([]bool, got.Microbatches)
		for _, r := range group {
			if err := p.comparePart(ctx, d, got, r, recorded); err != nil {
				return err
			}
		}
		for lo := slices.Index(recorded, false); lo >= 0; lo = slices.Index(recorded, false) {
			hi := lo
			for ; hi < len(recorded) && !recorded[hi]; hi++ {
				recorded[hi] = true
			}
			d.add("    %s [%d, %d) are not recorded in any journal", units(got), lo, hi)
		}
	}
	return nil
}

// comparePart checks the part of one node, and marks its units as recorded.
func (p *Replay) comparePart(ctx context.Context, d *Difference, got step.Recomputed, r *journal.Record, recorded []bool) error {
	where := fmt.Sprintf("    %s, %s [%d, %d)", r.Node, units(got), r.Lo, r.Hi)
	if r.Units != nil {
		where = fmt.Sprintf("    %s, %s %s", r.Node, units(got), strings.Trim(fmt.Sprint(r.Units), "[]"))
	}
	computed, ok := journal.UnitsOf(r, got.Microbatches)
	for i := 0; ok && i < len(computed); i++ {
		recorded[computed[i]] = true
	}
	switch {
	case !ok:
		d.add("%s: invalid, the step has only %d", where, got.Microbatches)
		return nil
	case r.Own == "":
		d.add("%s: its journal does not record its partial gradient", where)
		return nil
	}
	part, err := step.PartOf(ctx, p.Run, computed)
	if err != nil {
		return fmt.Errorf("recomputing the microbatches assigned to %s: %w", r.Node, err)
	}
	if part == r.Own {
		d.add("%s: correct, %s", where, r.Own)
	} else {
		d.add("%s: WRONG, recorded %s, recomputed %s", where, r.Own, part)
	}
	return nil
}

// compareState compares the state after a state change with its checkpoint, if there is one, and
// with the state before the next change in the journals.
func (p *Replay) compareState(got step.Recomputed) *Difference {
	version := p.Run.Transition()
	d := &Difference{Step: firstStep(got)}
	if stored, ok := p.Checkpoints[version]; ok && stored() != [32]byte{} {
		if digest, want := p.Run.Digest(), stored(); digest != want {
			d.add("the state after %s differs from its checkpoint: SHA-256 %x; recomputed %x", title(got), want, digest)
			return d
		}
		p.Identical = append(p.Identical, version)
	}
	by := nodesByValue(p.Log.steps[version+1], func(r *journal.Record) string { return r.Watch })
	if watch := p.Run.Watch(); len(by) > 1 || len(by) == 1 && by[watch] == nil {
		d.add("the state after %s differs, but its gradient does not: the update was incorrect, or memory was corrupted", title(got))
		d.add("  state after   %s; recomputed %s", describe(by), watch)
		return d
	}
	return nil
}

func (d *Difference) add(format string, args ...any) {
	d.Lines = append(d.Lines, fmt.Sprintf(format, args...))
}
