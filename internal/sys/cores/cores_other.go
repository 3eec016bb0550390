//go:build !linux && !darwin && !windows

package cores

func count() int { return 0 }
