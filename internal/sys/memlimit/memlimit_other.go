//go:build !linux

// Package memlimit finds out how much memory this process may use.
package memlimit

import "math"

// Bytes returns how many bytes the process may use, as far as that is known.
func Bytes() int64 { return math.MaxInt64 }
