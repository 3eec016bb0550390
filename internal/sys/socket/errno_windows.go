package socket

import (
	"errors"

	"golang.org/x/sys/windows"
)

// Errors of sockets, for errors.Is.
const (
	AddrInUse        = windows.WSAEADDRINUSE
	AddrNotAvailable = windows.WSAEADDRNOTAVAIL
	AddrReserved     = windows.WSAEACCES
	ConnRefused      = windows.WSAECONNREFUSED
	connReset        = windows.WSAECONNRESET
	brokenPipe       = windows.WSAECONNABORTED
	hostUnreachable  = windows.WSAEHOSTUNREACH
	netUnreachable   = windows.WSAENETUNREACH
	timedOut         = windows.WSAETIMEDOUT
)

// IsClosedPipe reports whether a write failed because the pipe has no reader.
func IsClosedPipe(err error) bool {
	return errors.Is(err, windows.ERROR_NO_DATA) || errors.Is(err, windows.ERROR_BROKEN_PIPE)
}
