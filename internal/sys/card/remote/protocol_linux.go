package remote

import (
	"github.com/dlnode/dlnode/internal/sys/card"
)

// version changes with the messages. A child that was installed apart from dlnode may have another.
const version = 2

const windowBytes = 64 << 20

// The descriptors of the child.
const (
	programFile = 3 + iota
	windowFile
	firstLine
)

type method uint8

const (
	list method = iota
	open
	spare
	allocate
	free
	load
	unload
	record
	forget
	do
)

// A request has the arguments of any call.
type request struct {
	Method   method
	Number   uint64 // a card, a size, an address, a kernel or a graph
	Lines    int    // that the child has to serve, in a call of open
	Module   string
	Launches []card.Launch
	Commands []command
}

// A command is a card.Command whose data lie in the window.
type command struct {
	Action        card.Action
	Address       card.Address
	Graph         card.Graph
	Offset, Bytes int
}

// A reply has the results of any call.
type reply struct {
	Version int
	Error   string
	Number  uint64
	Cards   []card.Info
}
