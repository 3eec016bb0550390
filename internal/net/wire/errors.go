package wire

import (
	"errors"
	"fmt"
	"strings"
)

// Kind classifies the failure of a call.
type Kind int

// The kinds of errors, starting at 1.
const (
	Unreachable Kind = iota + 1 // connection refused or reset: no node is there now
	Timeout                     // no response before the deadline: dead, frozen, busy or cut off
	Rejected                    // the peer responded with an error
	Canceled                    // the caller gave up, or the Client was closed
	Refused                     // authentication failed: a secret or certificate is missing or not accepted
)

// String returns the kind in lower case.
func (k Kind) String() string {
	names := [...]string{Unreachable: "unreachable", Timeout: "no answer in time", Rejected: "rejected", Canceled: "canceled", Refused: "refused"}
	if k > 0 && int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("kind %d", int(k))
}

// Error is the error of a call to another node.
type Error struct {
	Op         string // "ping", "fetch", ...
	Addr       string // host:port that was called
	Kind       Kind
	Generation uint64 // generation of a peer that rejected the call; otherwise 0
	Message    string // the cause
}

// Error returns the call, the address and the cause.
func (e *Error) Error() string {
	if e.Kind == Rejected {
		return fmt.Sprintf("rpc: %s %s: rejected at generation %d: %s", e.Op, e.Addr, e.Generation, e.Message)
	}
	return fmt.Sprintf("rpc: %s %s: %v: %s", e.Op, e.Addr, e.Kind, e.Message)
}

// KindOf returns the kind of the Error in err's chain, 0 if there is none.
func KindOf(err error) Kind {
	var e *Error
	if errors.As(err, &e) {
		return e.Kind
	}
	return 0
}

// Reason returns why a call failed, without the name and the address of the call.
func Reason(err error) string {
	call, ok := errors.AsType[*Error](err)
	switch {
	case !ok:
		return err.Error()
	case call.Kind == Timeout:
		return call.Kind.String()
	case call.Kind == Unreachable: // as in "dial tcp 10.0.0.1:7947: connect: connection refused"
		parts := strings.Split(call.Message, ": ")
		return strings.TrimSuffix(parts[len(parts)-1], `"`) // gRPC quotes some causes
	}
	return call.Message
}
