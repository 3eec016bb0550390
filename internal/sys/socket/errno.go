// Package socket holds what differs between systems for sockets and pipes: their errors, the TCP options that only Linux has, and advice on
// failed connections. On Windows, package syscall has constants such as ECONNREFUSED too, but no call returns them:
// Winsock has its own numbers and messages.
package socket

import "strings"

// Reword gives the socket errors in a message the wording that they have on Unix. It is for libraries that pass on only an error's text.
func Reword(message string) string {
	return strings.NewReplacer(
		"connectex: ", "connect: ",
		ConnRefused.Error(), "connection refused",
		connReset.Error(), "connection reset by peer",
		brokenPipe.Error(), "broken pipe",
		hostUnreachable.Error(), "no route to host",
		netUnreachable.Error(), "network is unreachable",
		timedOut.Error(), "connection timed out",
		AddrReserved.Error(), "permission denied",
	).Replace(message)
}
