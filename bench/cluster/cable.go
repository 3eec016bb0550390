package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// cable connects two tap devices, and delays the frames that go from the node to the switch. It stands in for netem, which some
// kernels do not have.
type cable struct {
	node, port *os.File
	copying    sync.WaitGroup
	failures   [3]error // one for each goroutine
}

// framesInFlight bounds a cable's memory. It is enough for 10 Gbit/s with 70 ms.
const framesInFlight = 1 << 16

// newCable creates the two devices in this process' network namespace. They exist until the cable is closed.
func newCable(node, port string, delay time.Duration) (c *cable, err error) {
	c = &cable{}
	if c.node, err = openTap(node); err != nil {
		return nil, err
	}
	if c.port, err = openTap(port); err != nil {
		return nil, errors.Join(err, c.node.Close())
	}
	type frame struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan frame, framesInFlight)
	c.copying.Go(func() {
		defer close(inFlight)
		c.failures[0] = readFrames(c.node, func(data []byte) error {
			inFlight <- frame{slices.Clone(data), time.Now().Add(delay)}
			return nil
		})
	})
	c.copying.Go(func() {
		for f := range inFlight {
			time.Sleep(time.Until(f.due))
			if err := writeFrame(c.port, f.data); err != nil {
				c.failures[1] = err
			}
		}
	})
	c.copying.Go(func() {
		c.failures[2] = readFrames(c.port, func(data []byte) error { return writeFrame(c.node, data) })
	})
	return c, nil
}

func openTap(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("opening /dev/net/tun, which links with latency need: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(fmt.Errorf("creating the tap device %s: %w", name, err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// readFrames calls each for the frames of a device until it is closed. A frame is valid during the call.
func readFrames(tap *os.File, each func([]byte) error) error {
	buffer := make([]byte, 2*frameBytes)
	for {
		n, err := tap.Read(buffer)
		if errors.Is(err, os.ErrClosed) {
			return nil
		} else if err != nil {
			return err
		}
		if err := each(buffer[:n]); err != nil {
			return err
		}
	}
}

// writeFrame drops the frame if the device is down or closed, as a cable would.
func writeFrame(tap *os.File, data []byte) error {
	if _, err := tap.Write(data); !errors.Is(err, unix.EIO) && !errors.Is(err, os.ErrClosed) {
		return err
	}
	return nil
}

func (c *cable) close() error {
	err := errors.Join(c.node.Close(), c.port.Close())
	c.copying.Wait()
	return errors.Join(err, errors.Join(c.failures[:]...))
}
