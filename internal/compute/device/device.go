// Package device is the interface to a processor that has its own memory, such as a GPU.
//
// A device does three kinds of work, and decides no bit of any of them:
//
//	a Graph       runs tensor programs on many microbatches at once, with the bits of package plain
//	a Sum         rounds gradients to fixed point and adds them, with the bits of package exact
//	a Checksum    covers a vector of the state, so that the state can stay on the device
//
// Package gpu implements it for NVIDIA's cards. Package reference defines the results, and checks other devices.
package device

import (
	"context"
	"fmt"
)

// A Device has a queue, to which Write, Read and the methods with the name Run append. Once the queue has failed, the
// device does nothing more. Any other failure, such as a lack of memory, leaves it and its buffers as they were.
//
// Any goroutine may call Name, Memory and Compile at any time. Only one at a time may call the other methods, and
// those of the values that they return.
type Device interface {
	// Name names the device in messages.
	Name() string
	// Memory returns the bytes that this process has allocated, and those of the device.
	Memory() (used, total int64)

	// Reserve fails unless the device has so many more bytes, and room for the temporary values of some plans.
	Reserve(bytes int64, plans ...Plan) error
	// Alloc returns memory with undefined contents.
	Alloc(bytes int) (Buffer, error)
	// Free frees a result of Alloc.
	Free(Buffer)

	// Write copies data, which must not change before the next Wait.
	Write(to Buffer, data []byte)
	// Read fills data by the next Wait.
	Read(data []byte, from Buffer)
	// Wait returns when all copies in the queue have ended. Work that follows the last copy may still be running.
	Wait() error

	// Compile prepares a graph. It calls progress, which may be nil, from any goroutines while it advances.
	Compile(ctx context.Context, g *Graph, progress func()) (Plan, error)
	NewSum(Sum) (Summer, error)
	NewChecksum(Vector) (Checksum, error)

	// Close frees all that the device holds.
	Close() error
}

// A Plan is a compiled graph.
type Plan interface {
	// Bind returns the work that runs the graph on a buffer for each of its places.
	Bind(places []Buffer) (Work, error)
	// Close frees the plan, whose works must be closed.
	Close()
}

// A Work is a plan with its buffers.
type Work interface {
	// Run runs a section of the graph. A run has its sections in their order, and no other Work may run between them.
	//
	// It may wait for the conditions of loops and branches. It then fails with plain.ErrBound if a loop exceeds its
	// bound, or with the cause of ctx. The places that the section stores are then undefined.
	Run(ctx context.Context, section int) error
	Close()
}

// Alignment is that of the buffers of a graph and of a sum, in bytes. A device may read up to the next multiple of it.
const Alignment = 16

// A Buffer is a range of the memory of a device.
type Buffer struct {
	Address uint64
	Bytes   int
}

// Slice returns a part of the buffer.
func (b Buffer) Slice(offset, bytes int) Buffer {
	if offset < 0 || bytes < 0 || offset+bytes > b.Bytes {
		panic(fmt.Sprintf("device: %d bytes at offset %d of %d", bytes, offset, b.Bytes))
	}
	return Buffer{b.Address + uint64(offset), bytes}
}

// A Failure is an error of a device. It says nothing about the job or its data, so it ends only that device's node.
type Failure struct {
	Device string // its name
	Err    error

	// IsPermanent says that the job will fail on this device in the same way each time.
	IsPermanent bool
}

func (f *Failure) Error() string { return fmt.Sprintf("GPU %s: %v", f.Device, f.Err) }

func (f *Failure) Unwrap() error { return f.Err }
