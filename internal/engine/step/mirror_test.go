package step

import (
	"context"
	"errors"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

// A finished node serves its vectors, so the checksums of its device say nothing about them.
func TestIsIntactChecksTheVectorsOfAStateOnADevice(t *testing.T) {
	t.Parallel()
	r := deviceSolo(t, testjobs.Traced{Epochs: 1}, new(reference.Device), true)
	must(r.Compute(t.Context()))(t)
	r.Commit()
	sums := ChecksumsOf(r.state, Sequential)
	Vectors(r.state)[0][0]++
	if IsIntact(r.state, sums, Sequential) {
		t.Error("a changed weight has escaped")
	}
}

// interruptedDevice fails each run with errInterrupted, as if its context were canceled.
type interruptedDevice struct {
	reference.Device
	hasPendingCopies bool
}

type interruptedWork struct{}

var errInterrupted = errors.New("interrupted")

func (d *interruptedDevice) Write(to device.Buffer, data []byte) {
	d.hasPendingCopies = true
	d.Device.Write(to, data)
}

func (d *interruptedDevice) Wait() error {
	d.hasPendingCopies = false
	return d.Device.Wait()
}

func (*interruptedDevice) Compile(context.Context, *device.Graph, func()) (device.Plan, error) {
	return interruptedWork{}, nil
}

func (w interruptedWork) Bind([]device.Buffer) (device.Work, error) { return w, nil }
func (interruptedWork) Run(context.Context, int) error              { return errInterrupted }
func (interruptedWork) Close()                                      {}

// The next share loads its samples into the memory that such copies use.
func TestAnInterruptedShareLeavesNoCopyPending(t *testing.T) {
	t.Parallel()
	d := new(interruptedDevice)
	_, err := deviceSolo(t, testjobs.Traced{Epochs: 1}, d, true).Compute(t.Context())
	if !errors.Is(err, errInterrupted) || d.hasPendingCopies {
		t.Errorf("the error is %v; copies are pending: %v", err, d.hasPendingCopies)
	}
}
