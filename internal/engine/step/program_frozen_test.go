package step

import (
	"bytes"
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/ptx/emulator"
	"github.com/dlnode/dlnode/internal/format/floats"
	"github.com/dlnode/dlnode/internal/format/safetensors"
	"github.com/dlnode/dlnode/internal/format/tensorfile"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

const baseFeatures = 32

// A base is a further variable of a job, a matrix by which all steps first multiply their samples.
type base struct {
	role    program.Role
	storage program.Storage
	pooled  int
	offset  float32 // of all elements

	features int // 0 means baseFeatures
}

func (v base) size() int { return cmp.Or(v.features, baseFeatures) }

func (v base) edit(file *program.File) {
	states, shape := len(file.State), program.Float32.Of(v.size(), v.size())
	file.State = append(file.State, program.Variable{Name: "base", Shape: shape, Role: v.role, Storage: v.storage})
	for i := range file.Steps {
		var b program.Builder
		s := &file.Steps[i]
		var values []program.Value
		for _, input := range slices.Insert(slices.Clone(s.Function.Inputs), states, shape) {
			values = append(values, b.Input(input))
		}
		matrix := values[states]
		values = slices.Delete(values, states, states+1)
		axes := &program.DotAxes{LeftSum: []int{1}, RightSum: []int{0}}
		factors := []program.Value{values[states], b.Transpose(matrix, 1, 0)}
		values[states] = b.Op(program.Op{Code: program.Dot, Args: factors, Dot: axes})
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
		s.Function, _ = b.Function(slices.Insert(renumbered(s.Function.Outputs), states, matrix)...) // Open rejects nil
	}
}

// open returns the task of a job with the base, whose elements all types have.
func (v base) open(t *testing.T) *Task {
	t.Helper()
	tr := testjobs.Traced{Epochs: 2, Coupled: true, Pooled: v.pooled, Features: v.size(), Edit: v.edit}
	j, data, start, err := tr.Open(t.TempDir())
	must(0, err)(t)
	t.Cleanup(func() { must(0, dataset.Close(data))(t) })

	zeros := must(os.ReadFile(start))(t)
	all := must(tensorfile.Read(bytes.NewReader(zeros), int64(len(zeros))))(t)
	matrix := checkpoint.Tensor{Name: "model/base", Shape: []int{v.size(), v.size()}}
	for i := range v.size() * v.size() {
		matrix.Data = append(matrix.Data, float32(i%7-3)/64+v.offset)
	}
	types := map[program.Storage]floats.Type{"": floats.F32, program.BFloat16: floats.BF16, program.Float16: floats.F16}
	var entries []safetensors.Entry
	var elements []byte
	for _, x := range append(all, matrix.With(matrix.Values().As(types[v.storage]))) {
		entries = append(entries, safetensors.Entry{Name: x.Name, DType: x.Values().Type(), Shape: x.Shape})
		elements = append(elements, x.Values().Bytes()...)
	}
	prefix, _ := safetensors.Prefix(entries, nil)
	must(0, os.WriteFile(start, append(prefix, elements...), 0o600))(t)
	return must(must(NewTask(j, data, nil))(t).LoadWeights(start))(t)
}

// lastState trains a task to its end.
func lastState(t *testing.T, task *Task) *State {
	t.Helper()
	r := fedSolo(t, task, task.Start(), nil, 2)
	for !r.Done() {
		advance(t, r)
	}
	return r.state
}

func TestFreezingAVariableInAnyTypeChangesNoBit(t *testing.T) {
	t.Parallel()
	for _, pooled := range []int{0, 2} {
		want := lastState(t, base{role: program.Weight, pooled: pooled}.open(t)).params
		want = want[:len(want)-baseFeatures*baseFeatures]
		for _, storage := range []program.Storage{"", program.BFloat16, program.Float16} {
			task := base{role: program.Frozen, storage: storage, pooled: pooled}.open(t)
			if got := lastState(t, task).params; !slices.Equal(got, want) {
				t.Errorf("with %d pooled batches and the storage %q, the weights differ", pooled, storage)
			}
		}
	}
}

func TestAStepMakesNoCopyOfATransposedFrozenVariable(t *testing.T) {
	t.Parallel()
	for _, pooled := range []int{0, 2} {
		needs := func(features int) int64 {
			v := base{role: program.Frozen, storage: program.BFloat16, pooled: pooled, features: features}
			return v.open(t).Program.Needs().Node
		}
		const few, many = 32, 512
		if more := needs(many) - needs(few); more >= 2*many*many {
			t.Errorf("with %d pooled batches, the larger base takes %d further bytes in each step", pooled, more)
		}
	}
}

func TestADeviceGetsTheFrozenVariablesOnce(t *testing.T) {
	t.Parallel()
	task := base{role: program.Frozen, storage: program.BFloat16}.open(t)
	want := Digest(task, lastState(t, task))
	for _, d := range []device.Device{new(reference.Device), emulatedCard(emulator.Faults{})} {
		onDevice := must(WithDevice(task, d))(t)
		if Digest(onDevice, lastState(t, onDevice)) != want {
			t.Errorf("%s ends in another state than the CPU", d.Name())
		}
	}

	counting := &devicetest.Counting{Device: new(reference.Device)}
	onDevice := must(WithDevice(task, counting))(t)
	r := fedSolo(t, onDevice, onDevice.Start(), nil, 1)
	advance(t, r)
	counting.Written, counting.Fetched = 0, 0
	r.state.Params() // which moves the state off the device
	advance(t, r)
	if frozen := 4 * baseFeatures * baseFeatures; max(counting.Written, counting.Fetched) >= frozen {
		t.Errorf("%d bytes are written and %d read, and the base has %d", counting.Written, counting.Fetched, frozen)
	}
}

func TestOnlyTheInitialStateHasTheFrozenVariables(t *testing.T) {
	t.Parallel()
	task := base{role: program.Frozen, storage: program.BFloat16}.open(t)
	if got, want := task.HeldBytes(), int64(2*baseFeatures*baseFeatures); got != want {
		t.Errorf("the task holds %d bytes, want %d", got, want)
	}
	store := must(checkpoint.Open(checkpoint.OS(), t.TempDir()))(t)
	must(0, task.KeepStart(store))(t)
	r := fedSolo(t, task, task.Start(), nil, 1)
	advance(t, r)
	saved := must(store.Save(Snapshot(task, r.state)))(t)
	if size := must(os.Stat(filepath.Join(saved.Path, "model.safetensors")))(t).Size(); size >= task.HeldBytes() {
		t.Errorf("the model of a later checkpoint has %d bytes", size)
	}

	resumed := must(task.WithStart(must(store.Load(store.Path(task.Trajectory, 0)))(t)))(t)
	state := must(FromSnapshot(resumed, must(store.Load(saved.Path))(t)))(t)
	later := fedSolo(t, resumed, state, nil, 1)
	advance(t, later)
	advance(t, r)
	if Digest(resumed, later.state) != Digest(task, r.state) {
		t.Error("the resumed run reaches another state")
	}

	other := base{role: program.Frozen, storage: program.BFloat16, offset: 1. / 64}.open(t)
	hasSameModel := checkpoint.ModelDigest(Snapshot(other, r.state)) == checkpoint.ModelDigest(Snapshot(task, r.state))
	if hasSameModel || other.Trajectory == task.Trajectory {
		t.Error("the model's SHA-256 or the run fingerprint does not follow the frozen variables")
	}
}

func TestNoStepMayChangeAFrozenVariable(t *testing.T) {
	t.Parallel()
	_, err := openTraced(t, testjobs.Traced{Epochs: 1, Edit: func(f *program.File) { f.State[0].Role = program.Frozen }})
	if err == nil || !strings.Contains(err.Error(), `it changes the frozen variable "trainable/0"`) {
		t.Errorf("the error is %v", err)
	}
}
