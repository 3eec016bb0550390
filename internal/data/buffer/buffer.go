// Package buffer allocates memory for data whose size is unknown until it has been read, such as a stream, or the text
// of a compressed file. It returns a [*memlimit.Error] where the system would otherwise kill the process.
// [Spool] does the same for the disk.
package buffer

import (
	"errors"
	"io"
	"reflect"
	"runtime"
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/sys/memlimit"
)

// Check returns an error unless the process can allocate some more bytes.
func Check(bytes int64) error {
	if bytes < memlimit.Garbage(0)/2 { // every plan leaves room for such a buffer and its predecessor
		return nil
	}
	if shortage(bytes) == nil {
		return nil
	}
	debug.FreeOSMemory()
	if err := shortage(bytes); err != nil {
		err.What = "loading the data up to this point"
		err.Remedy = "use fewer records or more memory; UTF-8 CSV needs the least"
		return err
	}
	return nil
}

// shortage does not count on the free address space of the heap, whose gaps may all be smaller than a growing buffer.
func shortage(bytes int64) *memlimit.Error {
	if err := memlimit.CheckMore(bytes); err != nil {
		return err
	}
	const arena = 64 << 20 // the unit in which Go reserves address space
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	return memlimit.Check(0, bytes+int64(heap.HeapIdle)+arena)
}

// IsShortage reports whether an error is a lack of memory, which no other way of parsing the data would avoid.
func IsShortage(err error) bool { return errors.As(err, new(*memlimit.Error)) }

// Grow returns s with the capacity for n more elements. If that fails, it returns s as it is.
func Grow[T any](s []T, n int) ([]T, error) {
	if n <= cap(s)-len(s) {
		return s, nil
	}
	size := len(s) + max(n, len(s)/4)
	if err := Check(int64(size) * int64(reflect.TypeFor[T]().Size())); err != nil {
		return s, err
	}
	return append(make([]T, 0, size), s...), nil
}

// AppendAll appends the rest of r to b. Unlike [io.ReadAll], it checks the memory as the result grows.
func AppendAll(b []byte, r io.Reader) (_ []byte, err error) {
	const leastRead = 4 << 10
	for err == nil {
		if b, err = Grow(b, leastRead); err != nil {
			return b, err
		}
		var n int
		n, err = r.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
	}
	if err == io.EOF {
		return b, nil
	}
	return b, err
}
