package rpc

import "github.com/dlnode/dlnode/internal/net/wire"

// Transport is the medium that carries the frames of a link. It implements fmt.Stringer.
type Transport = wire.Transport

// The transports, fastest first. Unix sockets connect nodes on the same host. Shared memory also requires that both processes
// belong to the same user or to root, and that the link is not encrypted.
const (
	SharedMemory = wire.SharedMemory
	UnixSocket   = wire.UnixSocket
	TCP          = wire.TCP
)
