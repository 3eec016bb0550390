package step

import (
	"fmt"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/job"
)

// drillRound runs an op of two ranks, frame by frame, in one goroutine.
func drillRound(t *testing.T, drills [2]*Drill, sums [2]*allreduce.Reducer, ops [2]allreduce.Op) (headers [][]byte, total uint64) {
	t.Helper()
	var wire [2][]allreduce.Frame // to each rank
	emit := func(to int) allreduce.Emit {
		return func(_ []int, f allreduce.Frame) {
			f.Payload = slices.Clone(f.Payload)
			wire[to] = append(wire[to], f)
		}
	}
	for rank := range sums {
		must(sums[rank].Start(ops[rank], emit(1-rank)))(t)
		if ops[rank].Open {
			drills[rank].Give(func(lo, hi int) { sums[rank].Ready(lo, hi, emit(1-rank)) }, func(h []byte) { sums[rank].Head(h, emit(1-rank)) })
		}
	}
	for len(wire[0])+len(wire[1]) > 0 {
		for rank := range sums {
			in := wire[rank]
			wire[rank] = nil
			for _, f := range in {
				if err := sums[rank].Receive(1-rank, f, emit(1-rank)); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	headers, ok := sums[0].Done()
	if !ok {
		t.Fatal("the op is not done")
	}
	return headers, sums[0].Total()
}

func TestDrillGivesAllRanksTheMean(t *testing.T) {
	const elements = drillTensor + 1000
	var drills [2]*Drill
	var sums [2]*allreduce.Reducer
	for rank := range drills {
		drills[rank] = NewDrill(rank, 2, elements, 2)
		defer drills[rank].Close()
		sums[rank] = allreduce.New(allreduce.Config{Rank: rank, World: 2})
	}
	want := make([]float32, elements)
	for i := range want {
		want[i] = (drills[0].grads[0][i] + drills[1].grads[0][i]) / 2 // exact: both have 24 bits behind the point
	}
	for seq := range uint64(4) {
		var ops [2]allreduce.Op
		bare := seq%2 == 1
		for rank, d := range drills {
			if bare {
				d.Round()
				ops[rank] = d.Bare(seq + 1)
			} else if ops[rank] = d.Op(seq + 1); !ops[rank].Open {
				t.Fatal("the op of a gradient with several buckets is not open")
			}
		}
		headers, total := drillRound(t, drills, sums, ops)
		for rank, d := range drills {
			if !slices.Equal(d.Mean(), want) {
				t.Fatalf("op %d: rank %d has another mean", seq+1, rank)
			}
			if err := d.Judge(headers, total); (err != nil) != bare {
				t.Fatalf("op %d: %v", seq+1, err)
			}
			if !bare && d.Judge(headers, total+1) == nil {
				t.Fatal("Judge accepts a wrong total")
			}
		}
	}
}

func TestADrillOfAStepsGradientsSumsTheIntegersOfThatStep(t *testing.T) {
	task := changedTask(t, testjobs.Stopping, func(j *job.Job) { j.Batch = job.Batch{Global: 8, Microbatch: 2} })
	r := must(NewRecomputer(task, nil, 1))(t)
	defer r.Close()
	want := must(r.Compute(t.Context()))(t).Gradient
	var drills [2]*Drill
	var sums [2]*allreduce.Reducer
	for rank := range drills {
		grads := [][]float32{must(DrillGradient(t.Context(), r, 2*rank))(t), must(DrillGradient(t.Context(), r, 2*rank+1))(t)}
		drills[rank] = NewDrillOf(grads, 2, 1)
		defer drills[rank].Close()
		sums[rank] = allreduce.New(allreduce.Config{Rank: rank, World: 2})
	}
	for seq := uint64(1); seq <= 2; seq++ {
		headers, total := drillRound(t, drills, sums, [2]allreduce.Op{drills[0].Op(seq), drills[1].Op(seq)})
		if got, err := fmt.Sprintf("%016x", total), drills[0].Judge(headers, total); got != want || err != nil {
			t.Errorf("op %d: the integers add up to %s (%v), want %s", seq, got, err, want)
		}
	}
}
