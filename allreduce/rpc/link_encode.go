package rpc

import (
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/mem"

	"github.com/dlnode/dlnode/allreduce"
)

// A large frame is encoded just before it is sent, on the goroutine of its link. So links encode at the same time,
// without the group's lock, and a gradient that is computed faster than it is sent needs no encoded copy.

// sharedPacking is a frame that the first of several links packs for all of them.
type sharedPacking struct {
	packer *packer
	nth    int     // of the frames of packer
	link   float64 // bytes per second of the first link; 0 if unknown

	once    sync.Once
	frame   allreduce.Frame
	payload mem.Buffer   // nil until the frame is packed
	links   atomic.Int32 // the number of links that have yet to take the payload
}

// leave is called once by each link, and by the group when all links have the frame. The last call frees the payload.
func (p *sharedPacking) leave() {
	if p.links.Add(-1) == 0 && p.payload != nil {
		p.payload.Free()
	}
}

// pack replaces the frame by its packed form.
func (c *outgoing) pack(l *link) {
	p := c.packing
	p.once.Do(func() { p.frame, p.payload = p.packer.pack(c.large, p, &l.coder) })
	p.payload.Ref()
	c.payload.Free()
	c.large, c.payload, c.packing = p.frame, p.payload, nil
	p.leave()
}

// shorten replaces sums by float32 if that loses nothing, as for sums of quantized gradients. For other sums, the check
// fails within the first elements.
func (c *outgoing) shorten() {
	if f := c.large; f.Encoding != allreduce.Raw || f.Kind != allreduce.Reduce && f.Kind != allreduce.Share {
		return
	}
	short := bulkPool.Get(len(c.large.Payload) / 2)
	if mem.IsBelowBufferPoolingThreshold(len(*short)) || !c.large.Shorten(*short) {
		bulkPool.Put(short)
		return
	}
	c.payload.Free()
	c.large.Encoding, c.large.Payload, c.payload = allreduce.Short, *short, mem.NewBuffer(short, bulkPool)
}
