package rpc

import (
	"context"
	"errors"
	"net"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// gRPC metadata keys.
const (
	fenceKey      = "dlnode-fence-bin"
	fromKey       = "dlnode-from"
	generationKey = "dlnode-generation"
	sizeKey       = "dlnode-size"
)

// classify returns the Error for a failed call. dialErr, of clientConn.dialErr, is more precise than gRPC's status.
func classify(op, addr string, err, dialErr error, trailer metadata.MD) *wire.Error {
	st, _ := status.FromError(err)
	e := &wire.Error{Op: op, Addr: addr, Kind: wire.Rejected, Message: st.Message()}
	switch st.Code() {
	case codes.Unavailable:
		e.Kind = wire.Unreachable
		if dialErr != nil {
			e.Message = dialErr.Error()
		}
		if errors.As(dialErr, new(*authError)) {
			e.Kind = wire.Refused
		} else if timedOut(dialErr) {
			e.Kind = wire.Timeout
		} else if errors.Is(dialErr, net.ErrClosed) {
			e.Kind = wire.Canceled
		}
	case codes.DeadlineExceeded:
		e.Kind = wire.Timeout
	case codes.Canceled:
		e.Kind = wire.Canceled
	}
	if g := trailer.Get(generationKey); len(g) == 1 {
		e.Generation, _ = strconv.ParseUint(g[0], 10, 64) // 0 if that is not a number
	}
	return e
}

// timedOut reports whether a connection attempt timed out.
func timedOut(err error) bool {
	var ne net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.As(err, &ne) && ne.Timeout()
}

// formatDuration formats a duration rounded to milliseconds, or to 10 µs if it is shorter.
func formatDuration(d time.Duration) string {
	if d < time.Millisecond {
		return d.Round(10 * time.Microsecond).String()
	}
	return d.Round(time.Millisecond).String()
}
