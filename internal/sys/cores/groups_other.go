//go:build !windows

package cores

func allGroups() int { return 0 }
