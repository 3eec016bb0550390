// Package fuzz runs fuzz targets, and also fails an input that takes memory or time out of proportion to its size.
// A test runs only the seeds of a target; scripts/fuzz.sh searches for new inputs.
package fuzz

import (
	"fmt"
	"reflect"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/cores"
)

// Budget is what any input may take, in addition to a share for each of its bytes.
type Budget struct {
	Bytes int64         // allocated, whether they are freed or not
	Time  time.Duration // of the processors, so that a busy machine fails no input
}

// The share of each byte of an input. Deflate expands a byte to 1,032, which a growing buffer copies several times.
const (
	bytesPerByte = 8 << 10
	timePerByte  = 100 * time.Microsecond
)

// Large is the budget of a format in which a few bytes may stand for many, such as an image of one color. Its parser
// has a fixed limit instead.
var Large = Budget{Bytes: 2 << 30, Time: 8 * time.Second}

// Run is [testing.F.Fuzz] with a budget that fits a parser whose limits are small.
func Run(f *testing.F, target any) {
	f.Helper()
	Budget{Bytes: 64 << 20, Time: 2 * time.Second}.Run(f, target)
}

// Run is [testing.F.Fuzz] with a budget. It measures the whole process, so the target must not call Parallel.
func (b Budget) Run(f *testing.F, target any) {
	f.Helper()
	call := reflect.ValueOf(target)
	f.Fuzz(reflect.MakeFunc(call.Type(), func(args []reflect.Value) []reflect.Value {
		if err := b.check(sizeOf(args[1:]), func() { call.Call(args) }); err != nil {
			args[0].Interface().(*testing.T).Error(err)
		}
		return nil
	}).Interface())
}

// sizeOf returns the bytes of the texts among the arguments of a target.
func sizeOf(args []reflect.Value) (size int64) {
	for _, arg := range args {
		if arg.Kind() == reflect.Slice || arg.Kind() == reflect.String {
			size += int64(arg.Len())
		}
	}
	return size
}

// check returns an error if the work for an input of some size exceeds the budget.
func (b Budget) check(size int64, work func()) error {
	bytesBefore, timeBefore := allocated(), cores.CPUTime()
	work()
	if used, limit := allocated()-bytesBefore, b.Bytes+size*bytesPerByte; used > limit {
		return fmt.Errorf("an input of %d bytes has allocated %d bytes, the limit is %d", size, used, limit)
	}
	if used, limit := cores.CPUTime()-timeBefore, b.Time+time.Duration(size)*timePerByte; used > limit {
		return fmt.Errorf("an input of %d bytes has taken %v of processor time, the limit is %v", size, used, limit)
	}
	return nil
}

// allocated returns the sum of all allocations so far. Unlike [runtime.ReadMemStats], it does not stop the world.
func allocated() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}
