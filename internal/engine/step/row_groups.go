package step

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/shard"
)

// No node reads all of a dataset whose groups are decoded on demand (package supply), so the run fingerprint cannot
// cover its content. Each header therefore says what the rank has found in its microbatches:
//
//   - The digests of the row groups that the state does not have yet. They become part of the state, and every later
//     read must match them. Which row groups a step reads does not depend on the ranks, so neither does the state.
//   - The number of skipped rows. They make a microbatch shorter: see Task.expectedCount.

// findings is what a rank has found in its microbatches.
type findings struct {
	skipped uint64
	digests []supply.Digest
}

func (f *findings) reset() { f.skipped, f.digests = 0, f.digests[:0] }

// add adds other findings, and leaves each digest once.
func (f *findings) add(other findings) {
	f.skipped += other.skipped
	if len(other.digests) == 0 {
		return
	}
	f.digests = append(f.digests, other.digests...)
	slices.SortFunc(f.digests, func(a, b supply.Digest) int {
		return cmp.Or(a.Group-b.Group, cmp.Compare(a.Value, b.Value))
	})
	f.digests = slices.Compact(f.digests)
}

const (
	findingsFixed = 8 + 4
	digestBytes   = 4 + 8
)

// findingsLen returns the maximum length of the findings in a header.
func (t *Task) findingsLen() int {
	if t.Supply.Groups == 0 {
		return 0
	}
	return findingsFixed + 2*digestBytes*t.Supply.Groups // a row group may change while a rank reads it
}

func (f findings) append(b []byte) []byte {
	b = binary.LittleEndian.AppendUint64(b, f.skipped)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(f.digests)))
	for _, d := range f.digests {
		b = binary.LittleEndian.AppendUint32(b, uint32(d.Group))
		b = binary.LittleEndian.AppendUint64(b, d.Value)
	}
	return b
}

// parseFindings decodes the findings at the start of b for a table of some row groups, and returns the rest of b.
func parseFindings(b []byte, groups int) (f findings, rest []byte, err error) {
	errInvalid := errors.New("invalid digests of row groups")
	if len(b) < findingsFixed {
		return f, nil, errInvalid
	}
	f.skipped, rest = binary.LittleEndian.Uint64(b), b[findingsFixed:]
	for range binary.LittleEndian.Uint32(b[8:]) {
		if len(rest) < digestBytes || int64(binary.LittleEndian.Uint32(rest)) >= int64(groups) {
			return f, nil, errInvalid
		}
		group, value := binary.LittleEndian.Uint32(rest), binary.LittleEndian.Uint64(rest[4:])
		f.digests, rest = append(f.digests, supply.Digest{Group: int(group), Value: value}), rest[digestBytes:]
	}
	return f, rest, nil
}

// checkRowGroups compares the row groups of the current microbatch with the state, and notes what is new.
func (w *worker) checkRowGroups() error {
	found, known := findings{skipped: w.current.found.skipped}, w.attempt.rowGroups
	for _, d := range w.current.found.digests {
		switch {
		case d.Group >= len(known) || known[d.Group] == 0:
			found.digests = append(found.digests, d)
		case known[d.Group] != d.Value:
			return w.task.Supply.Versions.Reject(d.Group)
		}
	}
	if !w.checking {
		w.found.add(found)
	}
	return nil
}

// checkRowGroups returns an error if the ranks have read different versions of a row group.
func (j *judge) checkRowGroups() error {
	digests := j.verdict.found.digests
	for i := 1; i < len(digests); i++ {
		if digests[i].Group == digests[i-1].Group {
			return fmt.Errorf("%w: %w", ErrDataChanged, j.task.Supply.Versions.Changed(digests[i].Group))
		}
	}
	return nil
}

// commitRowGroups adds the new digests of a verdict to the state. It leaves the old list, which attempts refer to.
func (t *Task) commitRowGroups(s *State, vd *Verdict) {
	if len(vd.found.digests) == 0 {
		return
	}
	all := make([]uint64, t.Supply.Groups)
	copy(all, s.RowGroups)
	for _, d := range vd.found.digests {
		all[d.Group] = d.Value
	}
	s.RowGroups = all
}

// RowGroupsOf returns [Meta.RowGroups] of a checkpoint, or nil if its state is not readable.
func RowGroupsOf(snap *checkpoint.Snapshot) []uint64 {
	var stored struct {
		RowGroups []uint64 `json:"row_groups"`
	}
	if json.Unmarshal(snap.Meta, &stored) != nil {
		return nil
	}
	return stored.RowGroups
}

// expectedCount returns the number by which the summed gradient of a step is divided. It must be known before the
// samples are read, so it leaves out the estimated share of those that the job does not select.
//
// The last step of a period counts as a full one. Otherwise its few samples would weigh most in the final model.
func (t *Task) expectedCount(step uint64) int {
	count := t.Plan.Count(step)
	if t.HasPeriods() {
		count = t.Plan.Global
	}
	return max(1, int(math.Round(float64(count)*(1-t.Supply.Unselected))))
}

// loadBatch makes the planned samples readable, and notes the digests of their groups.
func (s *samples) loadBatch() error {
	s.found.reset()
	s.skips = slices.Grow(s.skips[:0], len(s.indices))[:len(s.indices)]
	clear(s.skips)
	digests, err := s.loader.Load(s.ctx, s.indices)
	s.found.add(findings{digests: digests})
	return err
}

// readAhead begins to load the current window of the shard of a microbatch. Once that is loaded, it begins to load the
// next one, which would otherwise delay the current windows of the other shards.
func (t *Task) readAhead(mb microbatch) {
	if mb.kind != Update || t.Supply.Groups == 0 || !t.Sharded() || t.Plan.Shards.Window == 0 && !t.HasPeriods() {
		return
	}
	current, next := t.Plan.Upcoming(mb.step, mb.index)
	if lastStep := t.TotalSteps() - 1; !t.HasPeriods() && t.Plan.Epoch(mb.step) == t.Plan.Epoch(lastStep) {
		if last, _ := t.Plan.Upcoming(lastStep, mb.index); last[0] == current[0] { // the run ends in this window
			next = nil
		}
	}
	for _, r := range current {
		if !t.Supply.ReadAhead(r.Lo, r.Hi) {
			next = nil
		}
	}
	for _, r := range next {
		t.Supply.ReadAhead(r.Lo, r.Hi)
	}
}

// readPeriodAhead begins to load the shards of a rank's share of a period's evaluation. Groups that are requested
// together are decoded in one pass.
func (t *Task) readPeriodAhead(a *Attempt, share shard.Range) {
	if t.Supply.Groups == 0 || a.NonfiniteRetries > 0 { // a rotated share is borrowed
		return
	}
	for place := share.Lo; place < share.Hi; place += t.scoredSteps(a.Step) {
		current, _ := t.Plan.Upcoming(a.Step, t.shardOf(microbatch{kind: Evaluate, step: a.Step, index: a.Unit(place)}))
		for _, r := range current {
			t.Supply.ReadAhead(r.Lo, r.Hi)
		}
	}
}

// dropSkipped removes the skipped rows from the batch. If no sample remains, the batch gets one whose weight is zero,
// since a unit of work needs a gradient.
func (s *samples) dropSkipped() {
	s.isEmpty = false
	if !slices.Contains(s.skips, true) {
		return
	}
	b, n := &s.batch, 0
	nx, ny := len(b.X)/b.N, len(b.Y)/b.N
	for j, isSkipped := range s.skips {
		if !isSkipped {
			copy(b.X[n*nx:], b.X[j*nx:][:nx])
			copy(b.Y[n*ny:], b.Y[j*ny:][:ny])
			b.IDs[n], s.weights[n] = b.IDs[j], s.weights[j]
			n++
		}
	}
	s.found.skipped = uint64(b.N - n)
	if b.W != nil {
		b.W = b.W[:n]
	}
	if s.isEmpty = n == 0; s.isEmpty {
		n, b.W = 1, s.weights[:1]
		clear(b.X[:nx])
		clear(b.Y[:ny])
		clear(b.W)
	}
	b.N, b.X, b.Y, b.IDs = n, b.X[:n*nx], b.Y[:n*ny], b.IDs[:n]
}
