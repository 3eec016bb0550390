package rig

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// AnyFileSize lifts the limit of LimitFileSize.
const AnyFileSize = unix.RLIM_INFINITY

// LimitFileSize makes the writes of a running process fail beyond a size of each file. It stands for a full disk, and
// needs no root.
func LimitFileSize(pid int, bytes uint64) error {
	return unix.Prlimit(pid, unix.RLIMIT_FSIZE, &unix.Rlimit{Cur: bytes, Max: AnyFileSize}, nil)
}

// MountDisk creates a directory with a file system of limited size in memory, which needs root.
func MountDisk(dir string, bytes int) (unmount func() error, err error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", bytes)); err != nil {
		return nil, fmt.Errorf("mounting a tmpfs at %s: %w", dir, err)
	}
	return func() error { return syscall.Unmount(dir, syscall.MNT_DETACH) }, nil
}
