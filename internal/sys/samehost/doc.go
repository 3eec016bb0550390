// Package samehost is the transport between nodes on the same host: abstract Unix sockets (socket.go) and shared memory. The memory
// holds a ring buffer for large payloads (ring.go) and a mailbox for small messages (mailbox.go). Both need Linux; on other systems
// nodes use TCP.
package samehost
