package nn

import (
	"maps"
	"slices"
)

// minCachedFLOPs is the minimum average number of operations per backbone output value for a split to pay off. Below it, recomputing
// a value is as fast as reading it from a cache.
const minCachedFLOPs = 32

// Split splits a model into a frozen backbone and the rest, so that the backbone's features can be cached. front holds the layers
// before the first one that is trainable or random in training, such as a pretrained network with trainable: false. Its output for
// a sample is the same in every step, and it has no loss. rest holds the other layers and takes front's output as its input.
// Together they have the model's tensors, front's first, and give bit-identical results. Both are nil if there is no such split,
// or if front is too cheap to be worth caching.
func Split(spec Spec, input []int, target Target) (front, rest *Model, err error) {
	all := spec
	all.HoldFrozen = false // whole is only inspected
	whole, named, err := buildLayers(all, input)
	if err != nil {
		return nil, nil, err
	}
	k := whole.front
	early := func(o Output) bool {
		return slices.ContainsFunc(named[:k], func(l namedLayer) bool { return hasLayer(l, o.Layer) })
	}
	if k == 0 || whole.m.siamese || k == len(named) || appliesAgain(named[k:], named[:k]) || slices.ContainsFunc(spec.Outputs, early) {
		return nil, nil, nil
	}
	b := newBuilder(all)
	b.want(named)
	if err := b.start(input, spec.Inputs); err != nil {
		return nil, nil, err
	}
	if err := b.layers("", named[:k]); err != nil {
		return nil, nil, err
	}
	parts, err := b.endBackbone(named[k:])
	if err != nil {
		return nil, nil, err
	}
	var flops int64
	for _, r := range b.m.rows {
		flops += r.FLOPs
	}
	if flops < int64(minCachedFLOPs*b.width) {
		return nil, nil, nil
	}
	b.seal()
	b.m.output = b.width
	b.measure()
	c := newBuilder(spec)
	c.want(named[k:])
	if err := c.start([]int{b.width}, parts); err != nil {
		return nil, nil, err
	}
	c.several = false // the first input is the output of the previous layer
	if err := c.layers("", named[k:]); err != nil {
		return nil, nil, err
	}
	c.m.placeSparseTables()
	rest, err = c.finished(spec, target, named)
	return b.m, rest, err
}

// endBackbone ends the backbone with all outputs that the remaining layers consume: the current sample, if the first of them has no
// explicit inputs, and the outputs that they name. It returns these in the order of the backbone's output.
func (b *builder) endBackbone(to []namedLayer) (parts []Input, err error) {
	flow := b.seal()
	var stages []int
	take := func(name string, i int) {
		stages, parts = append(stages, i), append(parts, Input{name, b.m.stages[i].shape})
	}
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(newScope(to).wanted)), func(name string) bool { _, ok := b.stageOf[name]; return !ok })
	if placeOf(to[0].spec).Inputs == "" { // it takes the first part
		own := slices.IndexFunc(names, func(name string) bool { return b.stageOf[name] == flow })
		if own < 0 {
			take(wholeSample+"/", flow) // no layer has this name
		} else {
			take(names[own], flow)
			names = slices.Delete(names, own, own+1)
		}
	}
	for _, name := range names {
		take(name, b.stageOf[name])
	}
	if len(stages) == 1 {
		if stages[0] != flow {
			b.begin(nil, stages[0])
		}
		return parts, nil
	}
	for i, s := range stages {
		b.begin(nil, s)
		if err := b.reshape(b.width); err != nil {
			return nil, err
		}
		stages[i] = b.seal()
	}
	return parts, b.join(concatenate, stages)
}

// appliesAgain reports whether some layers share the weights of others.
func appliesAgain(layers, others []namedLayer) bool {
	return slices.ContainsFunc(layers, func(l namedLayer) bool {
		if s, ok := l.spec.(*Shared); ok {
			return slices.ContainsFunc(others, func(o namedLayer) bool { return hasLayer(o, s.Layer) })
		}
		return slices.ContainsFunc(l.parts, func(inside []namedLayer) bool { return appliesAgain(inside, others) })
	})
}

// hasLayer reports whether a layer, or one inside it, has a name.
func hasLayer(l namedLayer, name string) bool {
	return l.name == name || slices.ContainsFunc(l.parts, func(inside []namedLayer) bool {
		return slices.ContainsFunc(inside, func(l namedLayer) bool { return hasLayer(l, name) })
	})
}
