//go:build !windows

package errno

import "syscall"

// Errors of sockets, for errors.Is.
const (
	AddrInUse        = syscall.EADDRINUSE
	AddrNotAvailable = syscall.EADDRNOTAVAIL
	AddrReserved     = syscall.EACCES
	ConnRefused      = syscall.ECONNREFUSED
	connReset        = syscall.ECONNRESET
	brokenPipe       = syscall.EPIPE
)
