package nn

import (
	"cmp"
	"fmt"
	"slices"
)

// Most layers treat masks as in Keras 3.15. With Spec.Keras, a model is rejected if its results would depend on one of
// the exceptions:
//
//   - At a masked query, Keras' attention returns the mean of all values, or 0. Here it attends as any other query.
//   - Keras' attention removes the mask from its inputs. Layers with a mask argument, such as recurrent ones, still get
//     it. Losses, multiply, maximum and other attention layers don't.
//   - Keras drops the mask in rms_normalization and slice, and unites different masks in a merge.
//   - For a sequence without a token, Keras' average is NaN, and its attention is that of a masked query.

// maskFlow is what a node's mask and masked timesteps have been through.
type maskFlow struct {
	mask     int   // as in builder
	attended *Node // the attention layer that has computed the masked timesteps; nil if none
	removed  *Node // the attention layer that may have removed the mask in Keras; nil if none
}

// kerasMaskError returns the error for a layer that treats a mask otherwise than Keras.
func kerasMaskError(layer, format string, args ...any) error {
	return fmt.Errorf("layer %s %s, so definitions: keras does not support this model (set mask_zero: false)",
		layer, fmt.Sprintf(format, args...))
}

// checkKerasMasks returns an error if the masks of a complete model don't have the effect that they have in Keras.
func (b *builder) checkKerasMasks() error {
	if !b.keras || len(b.m.masks) == 0 {
		return nil
	}
	flows := b.startFlows()
	for i := range b.nodes {
		if err := b.followMask(&b.nodes[i], &flows[i], flows); err != nil {
			return err
		}
	}
	for _, h := range b.m.heads {
		s := b.m.stages[h.stage]
		switch name, by := b.nodes[s.node].Name, flows[s.node].removed; {
		case by != nil:
			return kerasMaskError(name, "has a masked loss after %s, where Keras may lose the mask", by.Name)
		case s.mask != h.mask:
			return kerasMaskError(name, "has a mask that the loss %s would ignore", h.loss)
		}
	}
	return nil
}

// startFlows returns the mask of each node, and marks the inputs of attention layers.
func (b *builder) startFlows() []maskFlow {
	flows := make([]maskFlow, len(b.nodes))
	for i, n := range b.nodes {
		flows[i].mask = -1
		if n.Layer != nil {
			flows[i].mask = b.nodeMasks[i]
		}
		if attentionOf(n.Layer) == nil {
			continue
		}
		for _, from := range n.Inputs {
			if _, ok := b.nodes[from].Layer.(*Projection); ok && len(n.Inputs) > 1 {
				from = b.nodes[from].Inputs[0]
			}
			if flows[from].mask >= 0 {
				flows[from].removed = cmp.Or(flows[from].removed, &b.nodes[i])
			}
		}
	}
	return flows
}

// attentionOf returns the attention that a primitive layer computes, or nil.
func attentionOf(l LayerSpec) *DotProductAttention {
	if fused, ok := l.(*fusedAttention); ok {
		return &fused.DotProductAttention
	}
	a, _ := l.(*DotProductAttention)
	return a
}

// followMask completes the flow of a node from those of its inputs.
func (b *builder) followMask(n *Node, out *maskFlow, flows []maskFlow) error {
	in, allMasked := maskFlow{mask: -1}, true
	for _, from := range n.Inputs {
		f := flows[from]
		in = maskFlow{max(in.mask, f.mask), cmp.Or(in.attended, f.attended), cmp.Or(in.removed, f.removed)}
		allMasked = allMasked && f.mask >= 0
	}
	if in.mask < 0 {
		return nil
	}
	switch n.Layer.(type) {
	case recurrentSpec, *Bidirectional:
		return nil
	case *GlobalAveragePooling1D:
		b.m.masks[in.mask].needsToken = n.Name
		return nil
	case *DotProductAttention, *fusedAttention:
		return b.followAttention(n, out, flows)
	case *RMSNormalization, *Slice:
		return kerasMaskError(n.Name, "keeps a mask that Keras drops")
	case *Multiply, *Maximum:
		if in.removed != nil {
			return kerasMaskError(n.Name, "applies a mask that Keras may lose in %s", in.removed.Name)
		}
	}
	switch {
	case out.mask >= 0:
		out.attended, out.removed = in.attended, cmp.Or(in.removed, out.removed)
	case in.attended != nil:
		return kerasMaskError(n.Name, "reads the masked timesteps of %s, which differ in Keras", in.attended.Name)
	case allMasked && len(n.Inputs) > 1:
		return kerasMaskError(n.Name, "merges different masks")
	}
	return nil
}

// followAttention is followMask for attention.
func (b *builder) followAttention(n *Node, out *maskFlow, flows []maskFlow) error {
	if out.mask >= 0 {
		out.attended, out.removed = n, n
	}
	for _, from := range n.Inputs {
		switch keys, by := flows[from].mask, flows[from].removed; {
		case by != nil && by != n:
			return kerasMaskError(n.Name, "applies a mask that Keras may lose in %s", by.Name)
		case keys < 0 || keys == out.mask:
		case attentionOf(n.Layer).UseCausalMask:
			return kerasMaskError(n.Name, "is causal, and may have queries whose keys are all masked")
		default:
			b.m.masks[keys].needsToken = n.Name
		}
	}
	return nil
}

// CheckTokens returns an error if a model with [Spec.Keras] would differ from Keras for the sample x, because one of
// its sequences has only padding.
func (m *Model) CheckTokens(x []float32) error {
	for _, mask := range m.masks {
		isToken := func(id float32) bool { return id != float32(mask.source.padding) }
		if mask.needsToken != "" && !slices.ContainsFunc(x[mask.source.lo:mask.source.hi], isToken) {
			return fmt.Errorf("the sequence has only padding, for which layer %s has no meaningful result in Keras "+
				"(remove the sample, or set mask_zero: false)", mask.needsToken)
		}
	}
	return nil
}
