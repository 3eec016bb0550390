//go:build !linux

package memlimit

import (
	"cmp"
	"math"

	"github.com/pbnjay/memory"
)

// Outside Linux, the only known limit is the physical memory.

func residentLimit() limit {
	return limit{cmp.Or(int64(memory.TotalMemory()), math.MaxInt64), "the memory of this machine"}
}

func addressLimit() limit { return limit{bytes: math.MaxInt64} }
func addressSpace() int64 { return 0 }
