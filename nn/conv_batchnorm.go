package nn

// fusedNorms holds the batch normalizations that are fused with a convolution; either may be nil. The convolution calls them for each
// chunk of a batch while that is in the cache:
//
//	forward     y = conv(before.apply(x))    after.observe(y)
//	backward    after.inputGrad(dy, y)       dx = ...    before.back(dx, v, x)
type fusedNorms struct{ before, after *batchNorm }

func (b *fusedNorms) any() bool { return b.before != nil || b.after != nil }

// input returns the convolution's input for the chunk x. It is valid until the next call.
func (b *fusedNorms) input(p part, x []float32) []float32 {
	if b.before == nil {
		return x
	}
	y := p.buffer(readBuffer, p.w.read, len(x))
	b.before.apply(y, x)
	return y
}

// convInput is the input of a convolution for some samples, recomputed for the weight gradient.
type convInput struct {
	read []float32 // nil if the weights are frozen
	v    []float32 // memory for batchNorm.applyTo
}

// recompute returns the convInput for a chunk x. It is valid until the next call, and complete after fill.
func (b *fusedNorms) recompute(p part, x []float32, frozen bool) convInput {
	n := len(x)
	switch {
	case frozen:
		return convInput{}
	case b.before == nil:
		return convInput{read: x}
	case b.before.end.ofInput:
		both := p.buffer(readBuffer, p.w.read, lines(n)+n)
		return convInput{both[:n], both[lines(n):]}
	default:
		read := p.buffer(readBuffer, p.w.read, n)
		return convInput{read, read}
	}
}

// fill applies the batch normalization before the convolution to x, and stores the result as the convolution's input
// from element at on.
func (r convInput) fill(before *batchNorm, at int, x []float32) {
	if r.v != nil {
		before.applyTo(r.read[at:][:len(x)], r.v[at:][:len(x)], x)
	}
}

// activations returns n of the values from which before.back computes the gradient of the activation, from element at
// on. It returns nil if fill computes none.
func (r convInput) activations(at, n int) []float32 {
	if r.v == nil {
		return nil
	}
	return r.v[at:][:n]
}

// bandOf returns how many output values of a sample to compute at a time, so that they and their inputs stay in the cache.
func bandOf(in, out int) int { return max(1, int(int64(bandFloats)*int64(out)/int64(max(in, out)))) }

// chunkReader is a convolution that can consume the output of a batch normalization chunk by chunk.
type chunkReader interface{ readsAtOnce(maxBatch int) int }

// readBy returns the normalization's plan for training, fused into the next operation if that supports it.
func (b batchNorm) readBy(next plan, mem *arena, maxBatch int) plan {
	if r, ok := next.(chunkReader); ok && !mem.pooled {
		b.read = true
		most := lines(r.readsAtOnce(maxBatch))
		if b.end.ofInput {
			most *= 2 // see fusedNorms.recompute
		}
		mem.read = max(mem.read, most)
	}
	return b
}

// fuseNorms links convolutions to their adjacent batch normalizations.
func (c *chainOp) fuseNorms() {
	for i, op := range c.ops {
		var sides *fusedNorms
		switch o := op.(type) {
		case *conv:
			sides = &o.fusedNorms
		case *depthwise:
			sides = &o.fusedNorms
		case *pooledConv:
			sides = &o.fusedNorms
		default:
			continue
		}
		if i > 0 {
			if b, ok := c.ops[i-1].(*batchNorm); ok && b.read {
				sides.before = b
			}
		}
		if _, pools := op.(*pooledConv); !pools && i+1 < len(c.ops) {
			if b, ok := c.ops[i+1].(*batchNorm); ok {
				sides.after, b.fed = b, true
			}
		}
	}
}
