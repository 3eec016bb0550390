//go:build !windows

package shell

import "os"

// EnableEscapeCodes returns true: the terminals of this system always interpret escape codes.
func EnableEscapeCodes(*os.File) bool { return true }
