package cluster

import (
	"fmt"

	"github.com/dlnode/dlnode/internal/net/view"
)

// Kind is the type of an Event.
type Kind uint8

// The kinds of events.
const (
	Up     Kind = 1 + iota // it was found, or found again
	Update                 // its fact changed
	Left                   // it announced its exit; this incarnation does not come back
	Failed                 // it does not answer: dead, frozen or partitioned
)

// String returns the kind as it appears in logs.
func (k Kind) String() string {
	names := [...]string{Up: "up", Update: "update", Left: "left", Failed: "failed"}
	if k > 0 && int(k) < len(names) {
		return names[k]
	}
	return fmt.Sprintf("kind %d", uint8(k))
}

// Event reports a change in another node's status.
type Event struct {
	Kind Kind
	Fact view.Fact // its newest fact, also after it has left or failed
}
