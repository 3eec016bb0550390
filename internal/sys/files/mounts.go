package files

import (
	"os"
	"strings"
)

// IsMountedAlone reports whether a file is a read-only mount of its own, as a container gets it. The path must have no
// links. Only Linux has such mounts.
func IsMountedAlone(file string) bool {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	return err == nil && isMountedAlone(string(mounts), file)
}

func isMountedAlone(mounts, file string) bool {
	const point, options = 4, 5 // fields of a line
	for line := range strings.Lines(mounts) {
		fields := strings.Fields(line)
		if len(fields) > options && fields[point] == file && strings.HasPrefix(fields[options], "ro") {
			return true
		}
	}
	return false
}
