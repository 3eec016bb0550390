//go:build !linux

package paging

import "os"

// These systems take no advice.

func UseHugePages([]byte)             {}
func Discard([]byte)                  {}
func ReadsAtRandom(*os.File)          {}
func WillNeed(*os.File, int64, int64) {}
