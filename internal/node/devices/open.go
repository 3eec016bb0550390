package devices

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/sys/card/remote"
)

// standIn replaces each card in a build for a benchmark: see stand_in.go. It is nil otherwise.
var standIn func() device.Device

// Open returns the device of a card, once that has computed the reference functions with the bits of the CPU. say
// receives the progress of long compilations, on any goroutine, until the device is closed.
func (c Card) Open(ctx context.Context, say func(text string)) (device.Device, error) {
	if standIn != nil {
		return standIn(), nil
	}
	opened, err := remote.Open(c.Number)
	if err != nil {
		const text = "%s cannot be opened: %w; check with nvidia-smi whether another program holds it"
		return nil, fmt.Errorf(text, c.Name, err)
	}
	compiling := &compilation{card: c.Name, say: say}
	progress := func(compiled, all int) { compiling.advance(time.Now(), compiled, all) }
	d := gpu.New(opened, gpu.Options{Progress: progress})
	if err := reference.Check(ctx, d); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// HasFailed reports whether an error is that of a device.
func HasFailed(err error) bool { return errors.As(err, new(*device.Failure)) }

// IsPermanent reports whether an error is that of a device, and another try would end in the same way.
func IsPermanent(err error) bool {
	failure, ok := errors.AsType[*device.Failure](err)
	return ok && failure.IsPermanent
}

// Estimate returns the memory that a task needs on a card, and a task that has the host's estimates in that case.
func Estimate(t *step.Task) (onCard int64, onHost *step.Task, err error) {
	if onHost, err = step.WithDevice(t, nil); err != nil {
		return 0, nil, err
	}
	onCard, err = step.DeviceBytes(t, gpu.ScratchBytes)
	return onCard, onHost, err
}
