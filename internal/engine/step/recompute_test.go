package step

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
)

// recompute computes a run from a state on. It returns all state changes, the state after step 9,
// and the digest of the final state.
func recompute(t *testing.T, task *Task, from *checkpoint.Snapshot, threads int) (all []Recomputed, ninth *checkpoint.Snapshot, end [32]byte) {
	t.Helper()
	r := must(NewRecomputer(task, from, threads))(t)
	defer r.Close()
	for !r.Done() {
		got := must(r.Compute(context.Background()))(t)
		all = append(all, got)
		if got.Kind == Update {
			checkParts(t, r, got)
		}
		r.Commit()
		if got.Kind == Update && got.Step == 9 {
			ninth = Snapshot(task, r.state.clone())
		}
	}
	if _, err := r.Compute(context.Background()); err == nil {
		t.Error("Compute returns no error after the end")
	}
	return all, ninth, r.Digest()
}

// checkParts checks that the sums of the parts of a gradient add up to its sum.
func checkParts(t *testing.T, r *Solo, got Recomputed) {
	t.Helper()
	var sum uint64
	for lo := 0; lo < got.Microbatches; lo += 2 {
		part := must(r.Part(context.Background(), lo, min(lo+2, got.Microbatches)))(t)
		var n uint64
		must(fmt.Sscanf(part, "%x", &n))(t)
		sum += n
	}
	if all := fmt.Sprintf("%016x", sum); all != got.Gradient {
		t.Fatalf("state version %d: the parts add up to %s, want %s", got.Transition, all, got.Gradient)
	}
	if _, err := PartOf(context.Background(), r, []int{1, got.Microbatches}); err == nil {
		t.Fatal("Part accepts a microbatch that doesn't exist")
	}
}

func TestRecomputedRunMatches(t *testing.T) {
	task := simTask(t)
	want := must(Fit(context.Background(), task, 2, nil))(t)
	all, ninth, end := recompute(t, task, nil, 2)
	if end != want.State {
		t.Errorf("from the start, the final state is %x, want %x", end, want.State)
	}
	if all[0].Gradient == "" || all[0].Gradient == all[1].Gradient {
		t.Errorf("the first gradients are %+v", all[:2])
	}
	rest, _, end := recompute(t, task, ninth, 1)
	if end != want.State {
		t.Errorf("from the middle, the final state is %x, want %x", end, want.State)
	}
	if tail := all[len(all)-len(rest):]; !slices.Equal(rest, tail) {
		t.Errorf("from the middle, the state changes are:\n%v\nwant\n%v", rest, tail)
	}
}
