//go:build linux

package cuda

import (
	"cmp"
	"fmt"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/sys/card"
)

// stream is the queue of all commands: the context's default stream.
const stream = 0

// A Device is the primary context of one card.
type Device struct {
	*driver
	info    card.Info
	handle  int32
	modules sync.Map // by card.Kernel
}

var _ card.Device = (*Device)(nil)

// Open returns the card with the given number.
func Open(number int) (*Device, error) {
	loaded, err := loadDriver()
	if err != nil {
		return nil, err
	}
	d := &Device{driver: loaded}
	if d.info, d.handle, err = d.describe(number); err != nil {
		return nil, err
	}
	return d, d.call("cuDevicePrimaryCtxRetain", uintptr(unsafe.Pointer(&d.context)), uintptr(d.handle))
}

// Close implements card.Device.
func (d *Device) Close() error { return d.call("cuDevicePrimaryCtxRelease_v2", uintptr(d.handle)) }

// Info implements card.Device.
func (d *Device) Info() card.Info { return d.info }

// Spare implements card.Device.
func (d *Device) Spare() (int64, error) {
	const kept = 256 << 20 // for the driver's kernels and graphs, and since it rounds allocations up
	var free, total int64
	err := d.call("cuMemGetInfo_v2", uintptr(unsafe.Pointer(&free)), uintptr(unsafe.Pointer(&total)))
	return max(0, free-kept), err
}

// Allocate implements card.Device.
func (d *Device) Allocate(bytes int) (card.Address, error) {
	var address card.Address
	err := d.call("cuMemAlloc_v2", uintptr(unsafe.Pointer(&address)), uintptr(max(bytes, 1)))
	return address, err
}

// Free implements card.Device.
func (d *Device) Free(address card.Address) error {
	return cmp.Or(d.synchronize(), d.call("cuMemFree_v2", uintptr(address)))
}

// Pin lets the card copy from and to some memory directly, if the system allows that: see card.Info.IsPinned. The
// memory must lie outside of Go's heap, and stay mapped.
func (d *Device) Pin(memory []byte) {
	err := d.call("cuMemHostRegister_v2", uintptr(unsafe.Pointer(&memory[0])), uintptr(len(memory)), 0)
	d.info.IsPinned = err == nil
}

// Load implements card.Device. The driver keeps what it compiles in its cache, which CUDA_CACHE_PATH may move.
func (d *Device) Load(module string) (card.Kernel, error) {
	const errorLog, errorLogSize = 5, 6 // CUjit_option
	log, text, name := make([]byte, 4096), append([]byte(module), 0), append([]byte(card.Entry), 0)
	var pinner runtime.Pinner
	defer pinner.Unpin()
	pinner.Pin(&log[0])
	options := [...]int32{errorLog, errorLogSize}
	values := [...]uintptr{uintptr(unsafe.Pointer(&log[0])), uintptr(len(log))}

	var handle uintptr
	err := d.call("cuModuleLoadDataEx", uintptr(unsafe.Pointer(&handle)), uintptr(unsafe.Pointer(&text[0])),
		uintptr(len(options)), uintptr(unsafe.Pointer(&options)), uintptr(unsafe.Pointer(&values)))
	if err != nil {
		return 0, fmt.Errorf("%w: %s", err, unix.ByteSliceToString(log))
	}
	var kernel card.Kernel
	err = d.call("cuModuleGetFunction", uintptr(unsafe.Pointer(&kernel)), handle, uintptr(unsafe.Pointer(&name[0])))
	d.modules.Store(kernel, handle)
	return kernel, err
}

// Unload implements card.Device.
func (d *Device) Unload(kernel card.Kernel) error {
	module, ok := d.modules.LoadAndDelete(kernel)
	if !ok {
		return fmt.Errorf("kernel %#x is not loaded", kernel)
	}
	return cmp.Or(d.synchronize(), d.call("cuModuleUnload", module.(uintptr)))
}

// nodeParams is CUDA_KERNEL_NODE_PARAMS_v1.
type nodeParams struct {
	kernel      card.Kernel
	grid, block [3]uint32
	sharedBytes uint32
	args        **card.Address
	extra       uintptr
}

// Record implements card.Device.
func (d *Device) Record(launches []card.Launch) (graph card.Graph, err error) {
	var template uintptr
	if err := d.call("cuGraphCreate", uintptr(unsafe.Pointer(&template)), 0); err != nil {
		return 0, err
	}
	defer func() { err = cmp.Or(err, d.call("cuGraphDestroy", template)) }() // the instance is independent of it
	nodes := make([]uintptr, len(launches))
	for i, l := range launches {
		args, after := make([]*card.Address, len(l.Args)), make([]uintptr, len(l.After))
		for j := range args {
			args[j] = &l.Args[j]
		}
		for j, earlier := range l.After {
			after[j] = nodes[earlier]
		}
		params := &nodeParams{
			kernel: l.Kernel, args: unsafe.SliceData(args), sharedBytes: uint32(l.SharedBytes),
			grid: [3]uint32{uint32(l.Blocks), 1, 1}, block: [3]uint32{uint32(l.Threads), 1, 1},
		}
		if err := d.allowShared(l); err != nil {
			return 0, err
		}
		var first *uintptr // the driver rejects a list without elements
		if len(after) > 0 {
			first = &after[0]
		}
		err := d.call("cuGraphAddKernelNode", uintptr(unsafe.Pointer(&nodes[i])), template,
			uintptr(unsafe.Pointer(first)), uintptr(len(after)), uintptr(unsafe.Pointer(params)))
		if err != nil {
			return 0, err
		}
	}
	err = d.call("cuGraphInstantiateWithFlags", uintptr(unsafe.Pointer(&graph)), template, 0)
	return graph, err
}

// allowShared lets a kernel have more shared memory than it may by default.
func (d *Device) allowShared(l card.Launch) error {
	const defaultLimit, maxDynamicSharedSize = 48 << 10, 8 // CUfunction_attribute
	if l.SharedBytes <= defaultLimit {
		return nil
	}
	return d.call("cuFuncSetAttribute", uintptr(l.Kernel), maxDynamicSharedSize, uintptr(l.SharedBytes))
}

// Forget implements card.Device.
func (d *Device) Forget(graph card.Graph) error { return d.call("cuGraphExecDestroy", uintptr(graph)) }

func (d *Device) synchronize() error { return d.call("cuStreamSynchronize", stream) }

// Do implements card.Device. It cannot give up on a card that hangs.
func (d *Device) Do(commands []card.Command, _ time.Duration) error {
	lastCopy := -1
	for i, c := range commands {
		if c.Action != card.Run {
			lastCopy = i
		}
	}
	for i, c := range commands {
		err := d.enqueue(c)
		if err == nil && i == lastCopy {
			err = d.synchronize()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (d *Device) enqueue(c card.Command) error {
	address, bytes := uintptr(c.Address), uintptr(len(c.Data))
	switch {
	case c.Action == card.Run:
		return d.call("cuGraphLaunch", uintptr(c.Graph), stream)
	case bytes == 0:
		return nil
	case c.Action == card.Write:
		return d.call("cuMemcpyHtoDAsync_v2", address, uintptr(unsafe.Pointer(&c.Data[0])), bytes, stream)
	}
	return d.call("cuMemcpyDtoHAsync_v2", uintptr(unsafe.Pointer(&c.Data[0])), address, bytes, stream)
}
