package allreduce

import (
	"fmt"
	"math"
)

// Defaults of Config.
const (
	DefaultSegmentBytes = 256 << 10
	DefaultMaxElements  = 1 << 27
	DefaultMaxHeader    = 1 << 20
)

// MaxWorld is the largest world.
const MaxWorld = 4096

// Config configures one rank. Every field except Rank must be equal on all ranks.
type Config struct {
	Rank  int   // 0 to World-1
	World int   // 1 to MaxWorld
	Fence Fence // name of the view
	Zones []int // zone of each rank; nil means that all are in one

	// SegmentBytes is the payload of a full Reduce frame, in bytes, rounded down to a multiple of 8; the
	// Gather frame of the same segment has half of it. 0 means DefaultSegmentBytes.
	SegmentBytes int

	// MaxElements bounds len(Op.Vec). It also bounds the memory for frames that arrive before this rank has
	// started their op: about 8 bytes per element from each peer. 0 means DefaultMaxElements.
	MaxElements int

	// MaxHeader bounds len(Op.Header), in bytes. 0 means DefaultMaxHeader.
	MaxHeader int

	// SplitHeaders makes a header that is longer than SegmentBytes travel in pieces of that size. Ranks forward each
	// piece as it arrives, so a long header keeps all links busy. The op is then also an all-gather of data whose
	// length differs between ranks, such as the rows of a sparse gradient.
	SplitHeaders bool
}

// Validate returns an error for the first field that is out of range.
func (c Config) Validate() error {
	switch {
	case c.World < 1 || c.World > MaxWorld:
		return fmt.Errorf("allreduce: world size %d must be between 1 and %d", c.World, MaxWorld)
	case c.Rank < 0 || c.Rank >= c.World:
		return fmt.Errorf("allreduce: rank %d is out of range for world size %d", c.Rank, c.World)
	case c.Zones != nil && len(c.Zones) != c.World:
		return fmt.Errorf("allreduce: got %d zones for world size %d", len(c.Zones), c.World)
	case c.SegmentBytes < 0 || c.SegmentBytes > 0 && c.SegmentBytes < 8 || c.SegmentBytes > math.MaxInt32:
		return fmt.Errorf("allreduce: SegmentBytes %d must be between 8 and %d", c.SegmentBytes, math.MaxInt32)
	case c.MaxElements < 0:
		return fmt.Errorf("allreduce: MaxElements %d is out of range", c.MaxElements)
	case c.MaxHeader < 0 || c.MaxHeader > math.MaxInt32:
		return fmt.Errorf("allreduce: MaxHeader %d must be between 0 and %d", c.MaxHeader, math.MaxInt32)
	}
	return nil
}

// leadingPieces returns the number of pieces before the last one, of a header of some bytes.
func (c Config) leadingPieces(bytes int) int {
	if !c.SplitHeaders {
		return 0
	}
	return max(0, bytes-1) / c.SegmentBytes
}

// withDefaults returns c with zeros replaced by the defaults.
func (c Config) withDefaults() Config {
	if c.SegmentBytes == 0 {
		c.SegmentBytes = DefaultSegmentBytes
	}
	if c.MaxElements == 0 {
		c.MaxElements = DefaultMaxElements
	}
	if c.MaxHeader == 0 {
		c.MaxHeader = DefaultMaxHeader
	}
	return c
}
