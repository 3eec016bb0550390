package onnx

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

// slice imports Slice as the cropping of images or sequences.
func (r *importer) slice(n *node) (*term, error) {
	x, err := n.values(0)
	if err != nil {
		return nil, fmt.Errorf("%w; constants can be sliced only if they are small integer tensors", err)
	}
	if x, err = r.image(x); err != nil {
		return nil, err
	}
	borders, err := n.borders(x)
	if err != nil {
		return nil, err
	}
	shape := slices.Clone(x.shape)
	for i, b := range borders {
		shape[i] -= b[0] + b[1]
	}
	var l nn.LayerSpec
	if len(borders) == 1 {
		l = &nn.Cropping1D{Cropping: borders[0]}
	} else {
		l = &nn.Cropping2D{Cropping: nn.Borders(borders)}
	}
	return r.signPreserving(l, moduleOf(n.Name), first, shape, x), nil
}

// borders returns how much a slice crops from the start and end of each spatial axis.
func (n *node) borders(x *term) ([]nn.Border, error) {
	var lists [4][]int
	for i := range lists {
		if n.has(i + 1) {
			var err error
			if lists[i], err = n.list(i + 1); err != nil {
				return nil, err
			}
		}
	}
	starts, ends, axes, steps := lists[0], lists[1], lists[2], lists[3]
	if len(starts) != len(ends) || len(axes) != len(starts) || slices.ContainsFunc(steps, func(s int) bool { return s != 1 }) {
		return nil, fmt.Errorf("unsupported starts %v, ends %v, axes %v and steps %v: their lengths must match, and steps must be 1", starts, ends, axes, steps)
	}
	all := make([]nn.Border, len(x.shape)-1)
	for i, axis := range axes {
		if axis < 0 {
			axis += len(x.shape) + 1
		}
		if axis -= 2; axis < 0 || axis >= len(all) || all[axis] != (nn.Border{}) {
			return nil, fmt.Errorf("unsupported slice of shape %v along axes %v: only spatial axes can be sliced, once each", x.dims(), axes)
		}
		kept := indices(x.shape[axis], starts[i], ends[i], 1)
		if len(kept) == 0 {
			return nil, fmt.Errorf("the slice of shape %v is empty", x.dims())
		}
		all[axis] = nn.Border{kept[0], x.shape[axis] - 1 - kept[len(kept)-1]}
	}
	return all, nil
}
