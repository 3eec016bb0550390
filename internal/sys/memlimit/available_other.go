//go:build !linux && !darwin

package memlimit

import (
	"cmp"
	"math"

	"github.com/pbnjay/memory"
)

// available returns the memory that the machine can provide without swapping. On Windows, that includes the file cache.
func available() int64 { return cmp.Or(int64(memory.FreeMemory()), math.MaxInt64) }
