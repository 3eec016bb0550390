//go:build standin

package devices

import (
	"time"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
)

// bench/training/torch_stand_in.py builds the program with this file, and expects this time.
func init() {
	standIn = func() device.Device {
		return &devicetest.Waiting{Device: new(reference.Device), Microbatch: 20 * time.Millisecond}
	}
}
