package source

import "github.com/dlnode/dlnode/internal/data/supply"

// Is reports whether target is [supply.ErrBroken].
func (PartError) Is(target error) bool { return target == supply.ErrBroken }
