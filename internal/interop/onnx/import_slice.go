package onnx

import (
	"fmt"
	"math"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

// slice imports Slice as the cropping of images or sequences, or as the selection of one step.
func (r *importer) slice(n *node, x *term) (*term, error) {
	full := x.full()
	borders, err := n.borders(x)
	if err != nil {
		return nil, err
	}
	var cut []int // the axes that become smaller
	for axis, b := range borders {
		if b != (nn.Border{}) {
			cut = append(cut, axis)
		}
	}
	rank := len(full) - 1
	switch {
	case len(cut) == 0:
		return x, nil
	case x.batch > 0 && len(cut) == 1 && borders[cut[0]][0]+borders[cut[0]][1] == full[cut[0]]-1:
		return r.selected(n, x, cut[0], borders[cut[0]][0], true)
	case x.batch > 0 || rank < 2 || rank > 3 || cut[0] == 1 && (x.order == first || cut[len(cut)-1] == rank) || x.order == plain && cut[len(cut)-1] == rank:
		return nil, fmt.Errorf("unsupported slice of shape %v along axes %v: only the spatial axes of images and sequences can be sliced", x.dims(), cut)
	case cut[0] == 1 || x.order == plain:
		return r.cropped(n, r.arranged(x, plain), borders[1:rank]), nil
	}
	return r.cropped(n, r.arranged(x, first), borders[2:]), nil
}

// cropped crops the spatial axes of images or sequences.
func (r *importer) cropped(n *node, x *term, borders []nn.Border) *term {
	shape := slices.Clone(x.shape)
	for i, b := range borders {
		shape[i] -= b[0] + b[1]
	}
	if len(borders) == 1 {
		return r.signPreserving(&nn.Cropping1D{Cropping: borders[0]}, moduleOf(n.Name), x.order, shape, x)
	}
	return r.signPreserving(&nn.Cropping2D{Cropping: nn.Borders(borders)}, moduleOf(n.Name), x.order, shape, x)
}

// borders returns how much a slice crops from the start and end of each ONNX axis.
func (n *node) borders(x *term) ([]nn.Border, error) {
	var lists [4][]int
	for i := range lists {
		if n.has(i + 1) {
			lists[i] = n.list(i + 1)
		}
	}
	starts, ends, axes, steps := lists[0], lists[1], lists[2], lists[3]
	if len(starts) != len(ends) || len(axes) != len(starts) || slices.ContainsFunc(steps, func(s int) bool { return s != 1 }) {
		return nil, fmt.Errorf("unsupported starts %v, ends %v, axes %v and steps %v: their lengths must match, and steps must be 1", starts, ends, axes, steps)
	}
	full := x.full()
	all := make([]nn.Border, len(full))
	for i, axis := range axes {
		if axis < 0 {
			axis += len(full)
		}
		if axis == x.batch && starts[i] == 0 && ends[i] >= math.MaxInt32 { // the whole batch
			continue
		}
		if axis < 0 || axis >= len(all) || axis == x.batch || all[axis] != (nn.Border{}) {
			return nil, fmt.Errorf("unsupported slice of shape %v along axes %v: only the axes of a sample can be sliced, once each", x.dims(), axes)
		}
		kept := indices(full[axis], starts[i], ends[i], 1)
		if len(kept) == 0 {
			return nil, fmt.Errorf("the slice of shape %v is empty", x.dims())
		}
		all[axis] = nn.Border{kept[0], full[axis] - 1 - kept[len(kept)-1]}
	}
	return all, nil
}
