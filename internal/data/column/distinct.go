package column

import (
	"math"
	"math/bits"
	"slices"

	"github.com/dlnode/dlnode/internal/compute/fmath"
)

const (
	registerBits = 12
	numRegisters = 1 << registerBits
	maxListed    = numRegisters / 8 // so many hashes take the memory of the registers
)

// distinctCounter counts distinct hashes in 4 KB. It lists the first few, and then estimates their number with
// HyperLogLog (Flajolet et al. 2007). The result does not depend on the order of the hashes.
type distinctCounter struct {
	listed    []uint64 // sorted; nil once there are registers
	registers *[numRegisters]uint8
}

func (c *distinctCounter) add(hash uint64) {
	if c.registers == nil {
		at, known := slices.BinarySearch(c.listed, hash)
		if known {
			return
		}
		if len(c.listed) < maxListed {
			c.listed = slices.Insert(c.listed, at, hash)
			return
		}
		c.useRegisters()
	}
	register := &c.registers[hash%numRegisters]
	*register = max(*register, uint8(bits.LeadingZeros64(hash|(numRegisters-1))+1))
}

// useRegisters moves the listed hashes into registers.
func (c *distinctCounter) useRegisters() {
	listed := c.listed
	c.listed, c.registers = nil, new([numRegisters]uint8)
	for _, hash := range listed {
		c.add(hash)
	}
}

func (c *distinctCounter) merge(o *distinctCounter) {
	for _, hash := range o.listed {
		c.add(hash)
	}
	if o.registers == nil {
		return
	}
	if c.registers == nil {
		c.useRegisters()
	}
	for i, rank := range o.registers {
		c.registers[i] = max(c.registers[i], rank)
	}
}

func (c *distinctCounter) count() int {
	if c.registers == nil {
		return len(c.listed)
	}
	const m, alpha = numRegisters, 0.7213 / (1 + 1.079/numRegisters)
	sum, empty := 0.0, 0.0
	for _, rank := range c.registers {
		sum += math.Ldexp(1, -int(rank))
		if rank == 0 {
			empty++
		}
	}
	estimate := alpha * m * m / sum
	if estimate <= 2.5*m && empty > 0 { // linear counting is better for small numbers
		estimate = m * fmath.Log(m/empty)
	}
	return max(maxListed+1, int(estimate))
}
