package step

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/ptx/emulator"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/card"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

func emulatedCard(faults emulator.Faults) device.Device {
	return gpu.New(&emulator.Device{Faults: faults}, gpu.Options{})
}

// deviceSolo returns a Solo at the start of a job. Unless it is alone, it computes as a rank of a group does.
func deviceSolo(t *testing.T, tr testjobs.Traced, d device.Device, isAlone bool) *Solo {
	t.Helper()
	task := must(WithDevice(must(openTraced(t, tr))(t), d))(t)
	var feed *batches.Block
	if tr.Fed {
		feed = must(must(tr.TensorFeed())(t).Decode(task.FeedLayout()))(t)
	}
	r := fedSolo(t, task, task.Start(), feed, 2)
	if r.parts = !isAlone; r.parts {
		r.pool.engine.Sums()
	}
	return r
}

// onEachDevice runs a test on each kind of device, alone and as in a group.
func onEachDevice(t *testing.T, name string, tr testjobs.Traced, test func(*testing.T, *Solo)) {
	const manyFeatures = 1000 // for which the emulator needs seconds
	for _, isAlone := range []bool{true, false} {
		for i, d := range []device.Device{new(reference.Device), emulatedCard(emulator.Faults{})} {
			t.Run(fmt.Sprintf("%s/%s/alone=%t", name, d.Name(), isAlone), func(t *testing.T) {
				longtest.Case(t, i > 0 && tr.Features > manyFeatures)
				t.Parallel()
				test(t, deviceSolo(t, tr, d, isAlone))
			})
		}
	}
}

func TestEveryProgramJobKeepsItsBitsOnEachDevice(t *testing.T) {
	t.Parallel()
	recorded := readBits(t)
	for _, p := range testjobs.Programs() {
		onEachDevice(t, p.Name, p.Traced, func(t *testing.T, r *Solo) {
			if got, want := finalProgramBits(t, r), recorded[p.Name][r.task.Job.Numerics]; got != want {
				t.Errorf("it ends in %s, recorded is %s", got, want)
			}
		})
	}
}

// The places of some inputs and outputs in a step of testjobs.Traced.
const kernelValue, velocityValue, iterationsValue, samplesValue = 0, 2, 4, 8

// A guarding changes the outputs of a train step. The step's inputs are the first values of the builder.
type guarding func(b *program.Builder, s *program.Step, outputs []program.Value) []program.Value

// withInfiniteBatch returns an edit after which the third step divides its samples by 0.
func withInfiniteBatch(guard guarding) func(*program.File) {
	return func(file *program.File) {
		for i := range 2 {
			var b program.Builder
			s := &file.Steps[i]
			var values []program.Value
			for _, shape := range s.Function.Inputs {
				values = append(values, b.Input(shape))
			}
			left := b.Apply(program.Subtract, b.Convert(iterationsValue, program.Float32), b.Scalar(program.Float32, 2))
			values[samplesValue] = b.Apply(program.Divide, samplesValue, b.Broadcast(left, b.Shape(samplesValue).Dims))
			renumbered := func(old []program.Value) (all []program.Value) {
				for _, v := range old {
					all = append(all, values[v])
				}
				return all
			}
			for _, op := range s.Function.Ops {
				op.Args = renumbered(op.Args)
				values = append(values, b.Emit(op)...)
			}
			s.Pooled = renumbered(s.Pooled)
			s.Function, _ = b.Function(guard(&b, s, renumbered(s.Function.Outputs))...) // Open rejects nil
		}
	}
}

func allFinite(b *program.Builder, x program.Value) program.Value {
	return b.Reduce(program.And, b.Apply(program.IsFinite, x), 0, 1)
}

func skippingSteps(b *program.Builder, _ *program.Step, outputs []program.Value) []program.Value {
	isFinite := b.Broadcast(allFinite(b, outputs[velocityValue]), b.Shape(kernelValue).Dims)
	for _, v := range []program.Value{kernelValue, velocityValue} {
		outputs[v] = b.Apply(program.Select, isFinite, outputs[v], v)
	}
	return outputs
}

func skippingElements(b *program.Builder, _ *program.Step, outputs []program.Value) []program.Value {
	for _, v := range []program.Value{kernelValue, velocityValue} {
		outputs[v] = b.Apply(program.Select, b.Apply(program.IsFinite, outputs[v]), outputs[v], v)
	}
	return outputs
}

func onlyLogging(b *program.Builder, s *program.Step, outputs []program.Value) []program.Value {
	s.Logs = append(s.Logs, "finite")
	return append(outputs, b.Convert(allFinite(b, outputs[velocityValue]), program.Float32))
}

func asserting(b *program.Builder, s *program.Step, outputs []program.Value) []program.Value {
	s.Assertions = []string{"the velocity is not finite"}
	return append(outputs, b.Convert(b.Apply(program.Not, allFinite(b, outputs[velocityValue])), program.Float32))
}

// history returns what a Solo shows of each state change, then its error if it has one, and its last state.
func history(t *testing.T, r *Solo) (lines []string) {
	for !r.Done() {
		change, err := r.Compute(t.Context())
		if err != nil {
			lines = append(lines, err.Error())
			break
		}
		r.Commit()
		lines = append(lines, fmt.Sprint(change, r.verdict.Metrics, AuditSum(r.state, Sequential)))
	}
	return append(lines, fmt.Sprintf("%x", r.Digest()))
}

func TestADeviceHasEachChecksumLogAndErrorOfTheCPU(t *testing.T) {
	t.Parallel()
	const restores = "early_stopping: {monitor: loss, mode: max, patience: 2, restore_best: true}"
	for name, c := range map[string]struct {
		testjobs.Traced
		failure string
	}{
		"restored weights":    {Traced: testjobs.Traced{Epochs: 9, More: restores}},
		"large exchange":      {Traced: testjobs.Traced{Epochs: 1, Coupled: true, Features: LargeExchange + 300}},
		"skipped step":        {Traced: testjobs.Traced{Epochs: 2, Edit: withInfiniteBatch(skippingSteps)}},
		"skipped elements":    {Traced: testjobs.Traced{Epochs: 2, Edit: withInfiniteBatch(skippingElements)}},
		"skipped pooled step": {Traced: testjobs.Traced{Epochs: 3, Pooled: 2, Edit: withInfiniteBatch(skippingSteps)}},
		"spoiled weights":     {testjobs.Traced{Epochs: 1, Edit: withInfiniteBatch(onlyLogging)}, "pass that on"},
		"assertion":           {testjobs.Traced{Epochs: 1, Edit: withInfiniteBatch(asserting)}, "the velocity"},
		"bfloat16":            {Traced: testjobs.Traced{Epochs: 2, Coupled: true, Storage: program.BFloat16}},
		"float16": {
			Traced: testjobs.Traced{Epochs: 2, Coupled: true, Pooled: 2, Features: 7, Storage: program.Float16},
		},
		"spoiled bfloat16": {
			testjobs.Traced{Epochs: 1, Storage: program.BFloat16, Edit: withInfiniteBatch(onlyLogging)}, "pass that on",
		},
		"loop in the update": {testjobs.Traced{Epochs: 1, Edit: withLoop(10, false)}, "exceeded its bound"},
		"loop in the passes": {testjobs.Traced{Epochs: 1, Edit: withLoop(10, true)}, "exceeded its bound"},
	} {
		want := history(t, programSolo(t, testjobs.Program{Traced: c.Traced}, 1))
		if end := want[len(want)-2]; !strings.Contains(end, cmp.Or(c.failure, string(Finish))) {
			t.Errorf("%s: the CPU ends with %q", name, end)
		}
		onEachDevice(t, name, c.Traced, func(t *testing.T, r *Solo) {
			if got := history(t, r); !slices.Equal(got, want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
			}
		})
	}
}

func TestALoneStepMovesOnlyItsBatchAndItsResultsToAndFromTheDevice(t *testing.T) {
	t.Parallel()
	const features, allowance, mostWaits = 20000, 2 << 10, 4
	counting := &devicetest.Counting{Device: new(reference.Device)}
	r := deviceSolo(t, testjobs.Traced{Epochs: 1, Coupled: true, Features: features}, counting, true)
	advance(t, r)
	if counting.Written < int(r.task.StateBytes()) {
		t.Fatalf("the first step writes only %d bytes, so the state is not counted", counting.Written)
	}
	counting.Written, counting.Fetched, counting.Waits = 0, 0, 0
	advance(t, r) // which includes the WatchSum
	batch := testjobs.TracedBatch * 4 * (features + 1)
	const text = "beside the batch, %d bytes are written and %d read, in %d waits"
	t.Logf(text, counting.Written-batch, counting.Fetched, counting.Waits)
	if counting.Written+counting.Fetched > batch+allowance || counting.Waits > mostWaits {
		t.Errorf("want at most %d bytes and %d waits", allowance, mostWaits)
	}
}

func TestADeviceThatFailsAtAnyWaitGivesNoResult(t *testing.T) {
	t.Parallel()
	tr := testjobs.Traced{Epochs: 1, Coupled: true}
	want := must(Fit(t.Context(), must(openTraced(t, tr))(t), 1, nil))(t)
	for waits := 1; ; waits++ {
		d := &devicetest.Counting{Device: new(reference.Device)}
		d.Fails = func() bool { return d.Waits == waits }
		got, err := Fit(t.Context(), must(WithDevice(must(openTraced(t, tr))(t), d))(t), 1, nil)
		endsOnlyTheNode := errors.As(err, new(*device.Failure)) && !errors.As(err, new(*FatalError))
		if err != nil && !endsOnlyTheNode {
			t.Fatalf("a failure at wait %d gives the error %#v", waits, err)
		}
		if err == nil && got.State != want.State {
			t.Fatalf("a failure at wait %d gives another state", waits)
		}
		if d.Waits < waits {
			return
		}
	}
}

func TestAJobThatDoesNotFitADeviceIsRefusedWithBothSizes(t *testing.T) {
	t.Parallel()
	task := must(openTraced(t, testjobs.Traced{Epochs: 1, Features: 100000}))(t)
	needed := must(DeviceBytes(task, gpu.ScratchBytes))(t)
	_, err := Fit(t.Context(), must(WithDevice(task, emulatedCard(emulator.Faults{Bytes: 2 << 20})))(t), 1, nil)
	failure, _ := errors.AsType[*device.Failure](err)
	want := fmt.Sprintf("cuda:0 (emulated): the job needs %d MiB of its memory, but 2 MiB", needed>>20+1)
	if failure == nil || !failure.IsPermanent || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want a permanent one with %q", err, want)
	}
}

// A crowded card lacks the memory for any further graph, once it is full.
type crowded struct {
	card.Device
	graphs int // that it can still record
}

func (c *crowded) Record(launches []card.Launch) (card.Graph, error) {
	if c.graphs--; c.graphs < 0 {
		return 0, errors.New("out of memory")
	}
	return c.Device.Record(launches)
}

func TestACardThatRunsOutOfMemoryKeepsTheStepsSoFar(t *testing.T) {
	t.Parallel()
	tr := testjobs.Traced{Epochs: 1}
	for graphs := 0; ; graphs++ {
		c := &crowded{new(emulator.Device), graphs}
		r, cpu := deviceSolo(t, tr, gpu.New(c, gpu.Options{}), true), programSolo(t, testjobs.Program{Traced: tr}, 1)
		for !r.Done() {
			if _, err := r.Compute(t.Context()); err != nil {
				break
			}
			r.Commit()
			advance(t, cpu)
		}
		if ChecksumsOf(r.state, Sequential) != ChecksumsOf(cpu.state, Sequential) || r.Digest() != cpu.Digest() {
			t.Fatalf("with room for %d graphs, version %d is lost: %v", graphs, r.Transition(), r.state.Lost())
		}
		if c.graphs >= 0 {
			return
		}
	}
}
