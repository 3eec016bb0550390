//go:build linux || darwin

package disk

import "golang.org/x/sys/unix"

// Same reports whether two paths exist, and are on the same file system.
func Same(a, b string) bool {
	var first, second unix.Stat_t
	return unix.Stat(a, &first) == nil && unix.Stat(b, &second) == nil && first.Dev == second.Dev
}
