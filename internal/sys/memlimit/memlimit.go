// Package memlimit finds out how much memory this process may use, and keeps garbage from using it up.
package memlimit

import (
	"fmt"
	"runtime"
	"runtime/debug"
)

// limit is a number of bytes, and what sets it.
type limit struct {
	bytes int64
	of    string // completes "the limit is 2 GB, …"
}

func (l limit) orLower(other limit) limit {
	if other.bytes < l.bytes {
		return other
	}
	return l
}

// Bytes returns how many bytes the process may use: the minimum of physical memory, its resource limits (ulimit), and
// what other programs now leave of the limits of its cgroups.
func Bytes() int64 { return min(residentLimit().bytes, addressLimit().bytes) }

// Attainable returns how many bytes the process can have without taking memory from other programs of the machine.
func Attainable() int64 {
	heap := heapBytes()
	return heap + min(Bytes()-heap, available())
}

// Soft returns the bytes that the heap should stay within: nine tenths of Bytes, or the garbage collector's limit (GOMEMLIMIT) if that is
// lower.
func Soft() int64 { return min(Bytes()/10*9, debug.SetMemoryLimit(-1)) }

// Spare returns how many more bytes the process should allocate for what it can do without. Unlike Bytes, it
// leaves all programs of the machine the memory that they are using.
func Spare() int64 { return SpareBeside(0) }

// SpareBeside is Spare for a process that will also need some bytes for other work. That work may use the memory above Soft.
func SpareBeside(needed int64) int64 {
	heap := heapBytes()
	free := min(available(), addressLimit().bytes-addressSpace())
	return min(Soft()-heap, free/10*9, min(Bytes()-heap, free)-needed)
}

// SpareFor is Spare after a garbage collection, unless the wanted bytes are spare without one.
func SpareFor(wanted int64) int64 {
	if spare := Spare(); spare >= wanted {
		return spare
	}
	debug.FreeOSMemory()
	return Spare()
}

// heapBytes returns the size of the heap, including its garbage and the pages that have not been written yet.
func heapBytes() int64 {
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	return int64(heap.HeapAlloc)
}

// Error reports work that needs more memory than the process may use.
type Error struct {
	What        string // needs the memory
	Need, Limit int64  // bytes
	Of          string // what sets the limit
	Remedy      string
}

func (e *Error) Error() string {
	return fmt.Sprintf("not enough memory: %s needs %.2f GB, but the limit is %.2f GB, %s (%s)", e.What, float64(e.Need)/1e9, float64(e.Limit)/1e9, e.Of, e.Remedy)
}

// Check returns an *Error without What and Remedy if memory can't hold resident bytes, or if the address space of the process can't grow by
// allocated bytes. The two differ because a page uses no memory until it is written.
func Check(resident, allocated int64) *Error {
	if l := residentLimit(); resident > l.bytes {
		return &Error{Need: resident, Limit: l.bytes, Of: l.of}
	}
	if l, need := addressLimit(), addressSpace()+allocated; need > l.bytes {
		return &Error{Need: need, Limit: l.bytes, Of: l.of}
	}
	return nil
}

// CheckMore is Check for a process that needs some bytes in addition to its heap, and to the memory of its code, runtime and garbage.
func CheckMore(bytes int64) *Error {
	const outsideHeap = 32 << 20
	if bytes <= 0 {
		return nil
	}
	heap := heapBytes() + bytes
	return Check(outsideHeap+heap+Garbage(heap), bytes)
}
