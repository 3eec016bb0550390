package devicetest

import (
	"errors"

	"github.com/dlnode/dlnode/internal/compute/device"
)

// A Counting device counts what passes between the host and another device. It fails on request.
type Counting struct {
	device.Device
	Written, Fetched int // bytes
	Waits            int

	// Fails is called before each Wait, unless it is nil. Once it has returned true, the device is gone.
	Fails   func() bool
	failure error
	reads   []read // since the last Wait
}

// Write implements device.Device.
func (c *Counting) Write(to device.Buffer, data []byte) {
	c.Written += len(data)
	c.Device.Write(to, data)
}

// Read implements device.Device. Only a Wait that succeeds delivers the data.
func (c *Counting) Read(data []byte, from device.Buffer) {
	c.Fetched += len(data)
	c.reads = append(c.reads, read{data, make([]byte, len(data))})
	c.Device.Read(c.reads[len(c.reads)-1].copied, from)
}

type read struct{ data, copied []byte }

// Wait implements device.Device.
func (c *Counting) Wait() error {
	reads := c.reads
	c.Waits, c.reads = c.Waits+1, nil
	if c.failure == nil && c.Fails != nil && c.Fails() {
		c.failure = &device.Failure{Device: c.Name(), Err: errors.New("it has disappeared")}
	}
	if c.failure != nil {
		return c.failure
	}
	err := c.Device.Wait()
	for _, r := range reads {
		copy(r.data, r.copied)
	}
	return err
}
