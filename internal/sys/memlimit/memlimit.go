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

// Bytes returns how many bytes the process may use: the minimum of physical memory, its cgroup limits and its resource limits (ulimit).
func Bytes() int64 { return min(residentLimit().bytes, addressLimit().bytes) }

// Soft returns the bytes that the heap should stay within: nine tenths of Bytes, or the garbage collector's limit (GOMEMLIMIT) if that is
// lower.
func Soft() int64 { return min(Bytes()/10*9, debug.SetMemoryLimit(-1)) }

// Spare returns how many more bytes the process should allocate for what it can do without. Unlike Bytes, it leaves other processes the
// memory that they are using.
func Spare() int64 {
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap)
	return min(Soft()-int64(heap.HeapAlloc), min(available(), addressLimit().bytes-addressSpace())/10*9)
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
