//go:build !windows

package socket

import (
	"errors"
	"syscall"
)

// Errors of sockets, for errors.Is.
const (
	AddrInUse        = syscall.EADDRINUSE
	AddrNotAvailable = syscall.EADDRNOTAVAIL
	AddrReserved     = syscall.EACCES
	ConnRefused      = syscall.ECONNREFUSED
	connReset        = syscall.ECONNRESET
	brokenPipe       = syscall.EPIPE
	hostUnreachable  = syscall.EHOSTUNREACH
	netUnreachable   = syscall.ENETUNREACH
	timedOut         = syscall.ETIMEDOUT
)

// IsClosedPipe reports whether a write failed because the pipe has no reader.
func IsClosedPipe(err error) bool { return errors.Is(err, syscall.EPIPE) }
