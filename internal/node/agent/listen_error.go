package agent

import (
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/sys/socket"
)

// listenError explains why the gRPC server cannot listen on an address.
func listenError(addr string, cause error) error {
	err := fmt.Errorf("the gRPC server cannot listen on %s: %w", addr, cause)
	if errors.Is(cause, socket.AddrInUse) { // if another node has this port, it has the gossip port too
		return fmt.Errorf("%w (choose other ports with --grpc and --bind)", err)
	}
	return err
}
