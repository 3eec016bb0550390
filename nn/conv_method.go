package nn

import (
	"github.com/dlnode/dlnode/internal/compute/kernel"
	"github.com/dlnode/dlnode/internal/compute/numerics"
)

// A convolution uses the direct form, or Winograd's, which multiplies with transformed weights. This file has all that differs between them.

// usesWinograd reports whether a layer of a shape uses Winograd's form.
func (b *builder) usesWinograd(g kernel.Conv) bool {
	return !numerics.DirectConvolution.In(b.numerics) && g.SuitsWinograd()
}

// together returns how many samples one call of the kernel computes. Small images are batched so that their matrix product is large enough
// to be efficient.
func (c *conv) together() int {
	if c.winograd {
		return kernel.Winograd{Conv: c.shape}.Together()
	}
	return c.shape.Together()
}

// cost estimates the time for one sample, of the forward pass or of one of the two gradients.
func (c *conv) cost() kernel.Cost {
	if c.winograd {
		return kernel.Winograd{Conv: c.shape}.Cost()
	}
	return kernel.ProductCost(c.shape.OH, c.shape.OW, c.kernel.Len)
}

// weightsRoom returns the scratch memory for the forms of the weights that a pass needs.
func (c *conv) weightsRoom() int {
	switch {
	case c.winograd:
		return 2 * kernel.Winograd{Conv: c.shape}.FilterLen() // and for their gradient
	case c.inner:
		return c.kernel.Len
	}
	return 0
}

// prepareForward sets c.weights for convolve.
func (c *conv) prepareForward(w *Workspace, room []float32) {
	c.weights = c.kernel.of(w.params)
	if c.winograd {
		g := kernel.Winograd{Conv: c.shape}
		c.weights = room[:g.FilterLen()]
		g.Filter(&w.scratch, c.weights, c.kernel.of(w.params))
	}
}

func (c *conv) convolve(p part, g kernel.Convs, x, y []float32) {
	bias := c.bias.orNil(p.w.params)
	if c.winograd {
		kernel.Winograd(g).Forward(p.s, x, c.weights, bias, c.relu, y)
	} else {
		g.Forward(p.s, x, c.weights, bias, c.relu, y)
	}
}

// groupSamples returns the groups in which the backward pass sums the gradient.
func (c *conv) groupSamples(b *builder) sampleGroups {
	floats := convIn(c.shape) + convOut(c.shape)
	if c.winograd {
		return b.groupSamples(c.kernel, floats, kernel.Winograd{Conv: c.shape}.Tiles(), leastGroupTiles)
	}
	return b.groupSamples(c.kernel, floats, c.shape.OH*c.shape.OW, leastGroupPixels)
}

// room returns the scratch memory that prepareForward and prepareBackward need.
func (c *conv) room(mem *arena, maxBatch int) int {
	return lines(c.weightsRoom()) + c.sampleGroups.room(mem, maxBatch, c.kernel, c.bias)
}

// prepareBackward sets the gradients for addGradient, and returns the room for turn.
func (c *conv) prepareBackward(w *Workspace, room []float32) (turned []float32) {
	if !c.frozen {
		c.sampleGroups.begin(w, room[lines(c.weightsRoom()):], c.kernel, c.bias)
	}
	switch n := (kernel.Winograd{Conv: c.shape}).FilterLen(); {
	case c.winograd:
		c.transformedGrad = room[n:][:n]
		return room[:n]
	case c.inner:
		return room[:c.kernel.Len]
	}
	return nil
}

// turn computes the form of the weights that inputGrad needs.
func (c *conv) turn(s *kernel.Scratch, turned, weights []float32) {
	if c.winograd {
		kernel.Winograd{Conv: c.shape}.TransposedFilter(s, turned, weights)
	} else {
		c.shape.Flip(s, turned, weights)
	}
}

func (c *conv) inputGrad(s *kernel.Scratch, g kernel.Convs, dy, turned, dx []float32) {
	if c.winograd {
		kernel.Winograd(g).InputGrad(s, dy, turned, dx)
	} else {
		g.InputGrad(s, dy, turned, dx)
	}
}

// addGradient adds a piece to the gradient of its group, given x and d, the gradient of the output. One thread must add
// all pieces of the group.
func (c *conv) addGradient(p part, piece groupPiece, g kernel.Convs, x, d []float32) {
	piece.learnBias(p.s, d)
	if !c.winograd {
		g.WeightGrad(p.s, x, d, piece.kernel, piece.continues)
		return
	}
	transformed := p.buffer(filterBuffer, c.transformedGrad, len(c.transformedGrad))
	kernel.Winograd(g).WeightGrad(p.s, x, d, transformed, piece.continues)
	if piece.ends {
		kernel.Winograd(g).FilterGrad(p.s, piece.kernel, transformed)
	}
}

// learned completes the gradient of the parameters after the last call of addGradient.
func (c *conv) learned(w *Workspace) {
	if !c.frozen {
		c.sampleGroups.finish(w, c.kernel, c.bias)
	}
}
