package divide

import (
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
)

func TestPruningKeepsTheOutputsAndDropsAllDeadOperations(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		f := programtest.Function(seed, programtest.Config{})
		f.Outputs = f.Outputs[len(f.Outputs)/2:]
		pruned := prune(graphOf(f), sequence(0, len(f.Inputs)), f.Outputs)
		inputs := programtest.Inputs(seed, f, programtest.Config{})
		if err := pruned.Check(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		got, want := must(plain.Run(pruned, inputs, nil)), must(plain.Run(f, inputs, nil))
		if diff := programtest.Diff(got, want); diff != "" {
			t.Fatalf("seed %d: %s", seed, diff)
		}
		used := slices.Clone(pruned.Outputs)
		for _, op := range pruned.Ops {
			used = append(used, op.Args...)
		}
		end := program.Value(len(pruned.Inputs))
		for i, op := range pruned.Ops {
			first := end
			end += program.Value(len(op.Results))
			if !slices.ContainsFunc(used, func(v program.Value) bool { return first <= v && v < end }) {
				t.Fatalf("seed %d: operation %d (%s) is dead", seed, i, &op)
			}
		}
	}
}
