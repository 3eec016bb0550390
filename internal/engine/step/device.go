package step

import (
	"errors"
	"math"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/engine/traced"
)

// ErrNoProgram means that a job of layers was given a device.
var ErrNoProgram = errors.New("only a traced program can train on a GPU, and this job has layers")

// WithDevice returns a copy of a task whose engines compute on a device. Only one of them may compute at a time. The
// device changes no result, and so is no part of the run fingerprint.
//
// With a nil device, the task gives only the memory that the host then needs.
func WithDevice(t *Task, d device.Device) (*Task, error) {
	if t.Program == nil {
		return nil, ErrNoProgram
	}
	checksums := traced.Checksummer{PieceLen: pieceLen, Of: func(vector []float32) uint32 {
		return Checksum(Sequential, [][]float32{vector})
	}}
	onDevice, resident := *t, traced.NewResident(t.Program, d, checksums)
	onDevice.trainer = &deviceTrainer{&programTrainer{t.Program, resident.Further}, resident}
	return &onDevice, nil
}

// IsOnDevice reports whether a task is a result of [WithDevice].
func (t *Task) IsOnDevice() bool {
	_, is := t.trainer.(*deviceTrainer)
	return is
}

// DeviceBytes returns the memory of a device that trains a task alone. scratch is as in traced.Program.DeviceBytes.
func DeviceBytes(t *Task, scratch func(*device.Graph) (int64, error)) (int64, error) {
	if t.Program == nil {
		return 0, ErrNoProgram
	}
	return t.Program.DeviceBytes(scratch)
}

// deviceTrainer is the trainer of a program on a device. It replaces only the passes and their memory.
//
//   - The state that an engine computes on moves to the device, and its vectors become a mirror: see mirror.go.
//   - The device computes all microbatches of a share at once, and sums them: see device_passes.go.
//   - Commit updates a state where it is: see program_commit.go.
type deviceTrainer struct {
	*programTrainer
	resident *traced.Resident
}

func (d *deviceTrainer) bind(t *Task, s *State, a *Attempt) error {
	s.resident = d.resident
	err := d.programTrainer.bind(t, s, a)
	a.program.watched = s.watchedVectors()
	return err
}

func (d *deviceTrainer) newPasses(workers int) passes {
	return &devicePasses{programPasses: d.programTrainer.newPasses(workers).(*programPasses), resident: d.resident}
}

// The host holds no activations, and one gradient for digests.

func (*deviceTrainer) workspaceBytes(*Task, fusion) (least, most int64) { return 0, 0 }

func (*deviceTrainer) pausedBytes() int64 { return 0 }

func (*deviceTrainer) shareBytes(t *Task, units, _ int) (least, most int64) {
	bytes := t.gradientBytes(fusion{}) + int64(units)*t.sampleBytes(fusion{})
	return bytes, bytes
}

// allot has a worker for each microbatch, which only loads its samples and keeps its accounts.
func (d *deviceTrainer) allot(t *Task, _, _ int, _ func() int64) allotment {
	return allotment{workers: d.mostMicrobatches(t), concurrent: 1, workspace: math.MaxInt, lazyGradients: true}
}
