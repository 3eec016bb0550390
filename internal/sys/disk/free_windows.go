package disk

import "golang.org/x/sys/windows"

// Free returns the number of bytes that this user can still write to the file system of a directory. known is false if
// the system does not tell.
func Free(dir string) (bytes int64, known bool) {
	var free uint64
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil || windows.GetDiskFreeSpaceEx(name, &free, nil, nil) != nil {
		return 0, false
	}
	return int64(min(free, 1<<62)), true
}
