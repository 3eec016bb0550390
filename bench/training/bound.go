package main

import (
	"sync"
	"time"

	"github.com/dlnode/dlnode/nn"
)

// work is what a training step needs on any machine, whoever writes the program.
type work struct {
	flops       float64 // floating-point operations
	activations float64 // bytes that the forward pass writes and the backward pass reads
	state       float64 // bytes that the update reads and writes
	live        float64 // bytes of activations that exist at the same time
}

// stateVectors are those that Adam reads and writes: parameters, gradient and two moments.
const stateVectors = 4

// workOf returns the work of a step of a batch, of which the threads compute a microbatch each at a time.
func workOf(n *net, t *turn) (w work, err error) {
	m, err := n.model()
	if err != nil {
		return w, err
	}
	layers := n.layers() // those of networks with convolutions have a row each
	for i, r := range m.Summary() {
		flops := float64(r.FLOPs)
		if c, ok := layers[min(i, len(layers)-1)].(*nn.Conv2D); ok && c.Padding == "same" {
			flops *= inside(r.Output[0], c.KernelSize[0], c.Strides[0]) * inside(r.Output[1], c.KernelSize[1], c.Strides[1])
		}
		// The gradients of parameters and of inputs take as many operations each as the forward pass, but nobody needs the
		// gradient of the first layer's input.
		passes := 3.0
		if i == 0 {
			passes = 2
		}
		w.flops += passes * flops * float64(t.Batch)
		w.activations += 2 * float64(r.Memory) * float64(t.Batch)
	}
	if n.length != nil { // padding needs no work
		tokens := 0
		for _, length := range t.Lengths {
			tokens += length
		}
		share := float64(tokens) / float64(t.Samples*n.info.InputLen())
		w.flops, w.activations = share*w.flops, share*w.activations
	}
	w.live = w.activations / 2 * float64(min(t.Batch, t.Micro*t.Threads)) / float64(t.Batch)
	w.state = 2 * 4 * stateVectors * float64(m.NumParams())
	return w, nil
}

// inside returns the share of a window's products along an axis that don't fall on the zeros around an image, whose
// size is a multiple of the stride. A program may leave out the others.
func inside(output, window, stride int) float64 {
	size := output * stride
	before := max(0, window-stride) / 2
	n := 0
	for o := range output {
		for k := range window {
			if at := o*stride + k - before; at >= 0 && at < size {
				n++
			}
		}
	}
	return float64(n) / float64(output*window)
}

// bound returns the least time of a step in seconds, with so many GFLOP/s of all threads. While layers compute, the
// processor can load and store activations, so only the longer of both counts; the update comes after it.
func (w *work) bound(gflops float64, threads int) float64 {
	arithmetic := w.flops / (gflops * 1e9)
	return max(arithmetic, w.activations/memorySpeed(w.live, threads)) + w.state/memorySpeed(w.state/2, threads)
}

// memorySpeed returns how many bytes a second threads read and write together while they copy data of that size; small
// data stay in the caches. Each thread takes the median of many short copies, which other processes disturb little.
func memorySpeed(size float64, threads int) float64 {
	const (
		most  = 256 << 20 // far larger than caches
		piece = 1 << 20
	)
	half := int(min(size, most))/(2*threads) + 64
	speeds := make([]float64, threads)
	var all sync.WaitGroup
	for i := range speeds {
		all.Go(func() {
			a, b := make([]byte, half), make([]byte, half)
			copy(a, b)
			copy(b, a) // so that the system has given all pages
			var took []float64
			for started := time.Now(); time.Since(started) < 50*time.Millisecond; a, b = b, a {
				for at := 0; at+min(piece, half) <= half; at += piece {
					start := time.Now()
					copy(a[at:min(at+piece, half)], b[at:])
					took = append(took, time.Since(start).Seconds())
				}
			}
			speeds[i] = 2 * float64(min(piece, half)) / median(took)
		})
	}
	all.Wait()
	return mean(speeds) * float64(threads)
}
