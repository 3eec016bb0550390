package traced

import (
	"bytes"
	"math"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/programtest"
	"github.com/dlnode/dlnode/internal/engine/tensors"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// firstPass computes all stages of the first microbatch, as if there were no other. It also returns its trailer.
func firstPass(p *Probe, inputs []program.Tensor, ready Ready) (*Pass, []byte, error) {
	s, state, pass, runner := p.Main, p.NewState(), new(Pass), new(Runner)
	for i := range p.variables {
		p.variables[i].store(p.variables[i].of(state), inputs[i].Data)
	}
	shared := s.NewShared(Start{State: state, KeepsRate: true})
	received := func(exchange int) ([]float64, [][]byte) {
		values, _ := pass.Part(exchange)
		return values, make([][]byte, s.Microbatches())
	}
	pass.Begin(s, 0, make([]float32, p.GradientLen()))
	pass.LoadTensors(inputs[len(p.variables):])
	for stage := range s.plan.Stages {
		if err := shared.Prepare(runner, stage, received); err != nil {
			return nil, nil, err
		}
		if err := pass.Compute(runner, shared, stage, ready); err != nil {
			return nil, nil, err
		}
	}
	return pass, pass.AppendTrailer(nil), nil
}

func TestAPassHandsOverEachWindowOnceAndDoesNotUseItAgain(t *testing.T) {
	t.Parallel()
	const states = 2
	early := 0
	for seed := range uint64(longtest.Or(100, 3000)) {
		c := programtest.Config{Ops: 30, Tame: true, Inputs: []program.Shape{
			program.Float32.Of(4), program.Float32.Of(), program.Float32.Of(6, 4),
		}}
		f := programtest.Function(seed, c)
		addSum(f, f.Inputs[states])
		probe, err := NewProbe(fileOf(f, states))
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		inputs := programtest.Inputs(seed, f, c)
		want, wantTrailer, err := firstPass(probe, inputs, nil)
		if err != nil { // a loop has exceeded its bound
			continue
		}
		got, elements := make([]float32, probe.GradientLen()), 0
		takeAndSpoil := func(lo int, window []float32) {
			elements += copy(got[lo:], window)
			copy(window, slices.Repeat([]float32{math.MaxFloat32}, len(window)))
		}
		pass, trailer, err := firstPass(probe, inputs, takeAndSpoil)
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		early += elements
		pass.HandOver(takeAndSpoil)
		if elements != len(got) || !bytes.Equal(tensors.Bytes(got), tensors.Bytes(want.gradient)) {
			t.Errorf("seed %d: got %d elements of the gradient %v, want %v", seed, elements, got, want.gradient)
		}
		if !bytes.Equal(trailer, wantTrailer) {
			t.Errorf("seed %d: got the trailer %x, want %x", seed, trailer, wantTrailer)
		}
	}
	if early == 0 {
		t.Error("no window was handed over within a stage")
	}
}
