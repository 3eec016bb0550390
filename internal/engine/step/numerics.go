package step

import (
	"encoding/binary"
	"errors"

	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// Numerics is the numerics version of new runs. It is part of the run fingerprint, so a program that doesn't support a run's version never
// joins the run. After increasing it, record train/testdata/bits.txt again.
const Numerics = numerics.Newest

// CheckArithmetic returns an error if this machine cannot compute bit-identical results: it is big-endian, or its floating-point unit is
// not in the default IEEE 754 mode.
func CheckArithmetic() error {
	if binary.NativeEndian.Uint16([]byte{1, 0}) != 1 {
		return errors.New("big-endian machines are not supported")
	}
	return kernel.CheckMode()
}
