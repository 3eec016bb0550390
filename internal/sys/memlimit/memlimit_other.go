//go:build !linux

package memlimit

import "math"

// Limits are known only on Linux.

func residentLimit() limit { return limit{bytes: math.MaxInt64} }
func addressLimit() limit  { return limit{bytes: math.MaxInt64} }
func addressSpace() int64  { return 0 }
func available() int64     { return math.MaxInt64 }
