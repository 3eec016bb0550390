package task

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/interop/weights"
)

// slotPrefix begins the names of the optimizer state, in checkpoints and in weights files.
const slotPrefix = "optimizer/"

// SlotName returns the name of a tensor's part of a vector of the optimizer state.
func SlotName(slot, tensor string) string { return slotPrefix + slot + "/" + tensor }

// IsSlotName reports whether a name is that of a part of the optimizer state.
func IsSlotName(name string) bool { return strings.HasPrefix(name, slotPrefix) }

// ReadOptimizerState fills tensors from a weights file, which must have each with the same name and shape,
// unless it may lack one.
func ReadOptimizerState(path string, state []checkpoint.Tensor, mayLack func(checkpoint.Tensor) bool) (err error) {
	f, err := weights.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for _, x := range state {
		stored, ok := f.Find(x.Name)
		if !ok && mayLack(x) {
			continue
		}
		if !ok {
			return fmt.Errorf("%s has no tensor %s (to start with a new optimizer, remove optimizer_step)", path, x.Name)
		}
		if !slices.Equal(stored.Shape, x.Shape) {
			return fmt.Errorf("%s: shape mismatch: %s is %v, but the model needs %v", path, x.Name, stored.Shape, x.Shape)
		}
		if err := f.ReadInto(x.Data, stored); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}
