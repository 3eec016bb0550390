//go:build unix

package files

import (
	"fmt"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// CheckPrivate returns an error unless a file or directory belongs to this user, and no other user has access to it.
func CheckPrivate(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if stat, ok := info.Sys().(*syscall.Stat_t); !ok || int(stat.Uid) != os.Geteuid() {
		return fmt.Errorf("%s belongs to another user", path)
	}
	if info.Mode().Perm()&0o077 != 0 {
		return fmt.Errorf("%s has the mode %v", path, info.Mode())
	}
	return nil
}

// CheckPersonal is CheckPrivate for a file in the user's configuration directory or in the temporary directory.
func CheckPersonal(path string) error { return CheckPrivate(path) }

// Arrived returns when a file has last been written, renamed or given other permissions. Unlike the time of its
// modification, no archive can choose that time.
func Arrived(path string) (time.Time, error) {
	var stat unix.Stat_t
	if err := unix.Lstat(path, &stat); err != nil {
		return time.Time{}, &os.PathError{Op: "lstat", Path: path, Err: err}
	}
	return time.Unix(stat.Ctim.Unix()), nil
}
