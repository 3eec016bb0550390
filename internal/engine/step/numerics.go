package step

import (
	"encoding/binary"
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Numerics is the version of the bits that this program computes for new runs. The version of a
// run is part of its fingerprint, so programs that lack it never join the run. After an increase,
// record train/testdata/bits.txt again.
const Numerics = numerics.Newest

// CheckArithmetic returns an error if this machine computes other bits than the rest: it is
// big-endian, or its floating-point unit doesn't round as IEEE 754 says by default.
func CheckArithmetic() error {
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		return errors.New("this machine stores numbers big-endian, which dlnode does not support")
	}
	return kernel.CheckMode()
}
