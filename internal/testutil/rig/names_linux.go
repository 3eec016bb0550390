package rig

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
)

// named counts the names that this process has given.
var named atomic.Int64

// newName returns an unused name for a namespace or a cgroup. It contains the ID of this process.
func newName() string { return fmt.Sprintf("dlc%d-%d", os.Getpid(), named.Add(1)) }

// removeStale calls remove with the paths in dir that were named by processes that have died.
func removeStale(dir string, remove func(path string) error) {
	entries, _ := os.ReadDir(dir) // a missing directory has none
	for _, e := range entries {
		var pid int
		if _, err := fmt.Sscanf(e.Name(), "dlc%d-", &pid); err != nil {
			continue
		}
		if _, err := os.Stat(fmt.Sprint("/proc/", pid)); errors.Is(err, fs.ErrNotExist) {
			_ = remove(filepath.Join(dir, e.Name())) // another process may have removed it
		}
	}
}
