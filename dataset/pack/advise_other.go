//go:build !linux

package pack

import "os"

// Read-ahead hints are implemented only on Linux.

func adviseRandom(*os.File) {}

func willNeed(*os.File, int64, int64) {}
