//go:build !linux

package memlimit

import (
	"cmp"
	"math"
	"runtime"

	"github.com/pbnjay/memory"
)

// Outside Linux, the only known limit is the physical memory.

func residentLimit() limit {
	return limit{cmp.Or(int64(memory.TotalMemory()), math.MaxInt64), "the memory of this machine"}
}

func addressLimit() limit { return limit{bytes: math.MaxInt64} }
func addressSpace() int64 { return 0 }

// Peak returns the most memory that the process has used so far. The runtime never unmaps its heap.
func Peak() int64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.Sys)
}
