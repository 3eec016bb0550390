package wire

import (
	"errors"
	"fmt"
)

// Kind is why a call failed.
type Kind int

// The kinds of errors, from 1.
const (
	Unreachable Kind = iota + 1 // connection refused or reset: no node is there now
	Timeout                     // no answer within the deadline: dead, frozen, busy or cut off
	Rejected                    // the peer answered and refused
	Canceled                    // the caller gave up, or the Client was closed
	Refused                     // one end does not accept the other's secret or certificate, or has none
)

// String returns the kind in lower case.
func (k Kind) String() string {
	names := [...]string{Unreachable: "unreachable", Timeout: "no answer in time", Rejected: "rejected", Canceled: "canceled", Refused: "refused"}
	if k > 0 && int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("kind %d", int(k))
}

// Error is the error of a Client's calls.
type Error struct {
	Op         string // "ping", "fetch", ...
	Addr       string // host:port that was called
	Kind       Kind
	Generation uint64 // of a peer that rejected, by its ServerConfig.Generation; otherwise 0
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
