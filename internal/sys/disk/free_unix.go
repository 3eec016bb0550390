//go:build linux || darwin

package disk

import "golang.org/x/sys/unix"

// Free returns the number of bytes that this user can still write to the file system of a directory. known is false if
// the system does not tell.
func Free(dir string) (bytes int64, known bool) {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil || s.Blocks == 0 { // some FUSE file systems report no size
		return 0, false
	}
	return int64(min(uint64(s.Bavail), 1<<62/uint64(max(1, s.Bsize)))) * int64(s.Bsize), true
}
