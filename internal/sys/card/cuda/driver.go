//go:build linux

// Package cuda calls NVIDIA's driver, libcuda.so.1, without cgo. It needs no part of the CUDA toolkit.
//
// A program that imports this package is linked dynamically, also with CGO_ENABLED=0. So dlnode uses it only through a
// child process: see package remote.
package cuda

import (
	"cmp"
	"fmt"
	"runtime"
	"sync"
	"time"
	"unsafe"

	"github.com/ebitengine/purego"
	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/sys/card"
)

// patience is Info.Patience. A card that another process keeps busy still gets a turn within milliseconds.
const patience = time.Minute

// A driver is the loaded library, and the context in which its functions are called.
type driver struct {
	library, context uintptr
	symbols          sync.Map // by name
}

func loadDriver() (*driver, error) {
	library, err := purego.Dlopen("libcuda.so.1", purego.RTLD_NOW)
	if err != nil {
		const text = "NVIDIA's driver cannot be loaded (%w); install it, or give the container access to the GPUs"
		return nil, fmt.Errorf(text, err)
	}
	d := &driver{library: library}
	if err := d.call("cuInit", 0); err != nil {
		const text = "NVIDIA's driver finds no usable GPU (%w); check nvidia-smi and CUDA_VISIBLE_DEVICES"
		return nil, fmt.Errorf(text, err)
	}
	return d, nil
}

// List returns the visible cards.
func List() ([]card.Info, error) {
	d, err := loadDriver()
	if err != nil {
		return nil, err
	}
	var count int32
	if err := d.call("cuDeviceGetCount", uintptr(unsafe.Pointer(&count))); err != nil {
		return nil, err
	}
	all := make([]card.Info, count)
	for number := range all {
		if all[number], _, err = d.describe(number); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// describe returns a card, and the driver's handle for it.
func (d *driver) describe(number int) (_ card.Info, handle int32, err error) {
	const multiprocessorCount, capabilityMajor, capabilityMinor = 16, 75, 76 // CUdevice_attribute
	if err := d.call("cuDeviceGet", uintptr(unsafe.Pointer(&handle)), uintptr(number)); err != nil {
		return card.Info{}, 0, err
	}
	attribute := func(which uintptr) int {
		var value int32
		err = cmp.Or(err, d.call("cuDeviceGetAttribute", uintptr(unsafe.Pointer(&value)), which, uintptr(handle)))
		return int(value)
	}
	info := card.Info{Number: number, Multiprocessors: attribute(multiprocessorCount), Patience: patience}
	info.Capability = 10*attribute(capabilityMajor) + attribute(capabilityMinor)
	var name [256]byte
	err = cmp.Or(err,
		d.call("cuDeviceGetName", uintptr(unsafe.Pointer(&name)), uintptr(len(name)), uintptr(handle)),
		d.call("cuDeviceTotalMem_v2", uintptr(unsafe.Pointer(&info.Bytes)), uintptr(handle)),
	)
	info.Model = unix.ByteSliceToString(name[:])
	return info, handle, err
}

// call calls a function of the driver. The context is a property of the thread, and a goroutine may change its thread
// between any two calls.
//
//go:uintptrescapes
func (d *driver) call(name string, args ...uintptr) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if d.context != 0 {
		if err := d.invoke("cuCtxSetCurrent", d.context); err != nil {
			return err
		}
	}
	return d.invoke(name, args...)
}

//go:uintptrescapes
func (d *driver) invoke(name string, args ...uintptr) error {
	symbol, ok := d.symbols.Load(name)
	if !ok {
		address, err := purego.Dlsym(d.library, name)
		if err != nil {
			return fmt.Errorf("NVIDIA's driver is too old; update it: %w", err)
		}
		symbol, _ = d.symbols.LoadOrStore(name, address)
	}
	result, _, _ := purego.SyscallN(symbol.(uintptr), args...)
	if int32(result) == 0 {
		return nil
	}
	var text *byte
	if name == "cuGetErrorName" || d.invoke("cuGetErrorName", result, uintptr(unsafe.Pointer(&text))) != nil {
		return fmt.Errorf("%s: error %d", name, int32(result))
	}
	return fmt.Errorf("%s: %s", name, unix.BytePtrToString(text))
}
