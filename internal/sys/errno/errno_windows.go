package errno

import "golang.org/x/sys/windows"

// Errors of sockets, for errors.Is.
const (
	AddrInUse        = windows.WSAEADDRINUSE
	AddrNotAvailable = windows.WSAEADDRNOTAVAIL
	AddrReserved     = windows.WSAEACCES
	ConnRefused      = windows.WSAECONNREFUSED
	connReset        = windows.WSAECONNRESET
	brokenPipe       = windows.WSAECONNABORTED
)
