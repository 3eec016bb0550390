// Package card is the interface to a GPU and its driver. It knows kernels and memory, and nothing of tensors.
//
// Package cuda implements it with NVIDIA's driver, package emulator in Go, and package remote through a child process
// that has one of these.
package card

import (
	"fmt"
	"time"
)

// Info describes a card.
type Info struct {
	Number          int    // among the cards that CUDA_VISIBLE_DEVICES leaves visible
	Model           string // such as "NVIDIA H200"
	Bytes           int64  // of its memory
	Capability      int    // the compute capability, times 10
	Multiprocessors int

	// IsPinned says that the card copies directly from and to the memory of commands. Otherwise copies are slower.
	IsPinned bool

	// Patience is the time after which the card counts as hung, if it has only little work.
	Patience time.Duration
}

// LeastCapability is the least Info.Capability on which the kernels run.
const LeastCapability = 80

// String names the card in messages.
func (i Info) String() string { return fmt.Sprintf("cuda:%d (%s)", i.Number, i.Model) }

// An Address is a place in the memory of a card.
type Address uint64

// A Kernel identifies a loaded kernel, and a Graph a recorded list of launches.
type (
	Kernel uint64
	Graph  uint64
)

// Entry is the name of the kernel in a module.
const Entry = "k"

// A Launch runs a kernel whose parameters have 64 bits. Most are addresses.
type Launch struct {
	Kernel          Kernel
	Blocks, Threads int
	SharedBytes     int // of a block
	Args            []Address
	After           []int // the earlier launches of its graph for which it waits
}

// An Action is what a Command does.
type Action uint8

// The actions.
const (
	Write Action = iota // copies Data to Address
	Read                // fills Data from Address
	Run                 // runs Graph
)

// A Command is a step in the card's queue.
type Command struct {
	Action  Action
	Address Address
	Data    []byte
	Graph   Graph
}

// A Device is a card. Any goroutines may call Load and Unload at any time, and only one at a time the other methods.
// An error of Allocate, Load or Record leaves the card as it was.
type Device interface {
	Info() Info
	// Spare returns the bytes that Allocate can still get.
	Spare() (int64, error)
	// Allocate returns memory with undefined contents, aligned to 256 bytes.
	Allocate(bytes int) (Address, error)
	Free(Address) error

	// Load compiles a module of PTX, and returns its kernel with the name Entry.
	Load(module string) (Kernel, error)
	Unload(Kernel) error
	// Record prepares launches for any number of runs.
	Record([]Launch) (Graph, error)
	Forget(Graph) error

	// Do appends commands to the queue, and returns when their last copy has ended. Graphs that follow it may still be
	// running, and a later call reports their errors. work is an upper bound of the time that all graphs in the queue
	// need beyond Info.Patience.
	Do(commands []Command, work time.Duration) error

	// Close frees all that the card holds.
	Close() error
}
