package rpc

import (
	"math/bits"
	"sync"
)

// bufferPool holds the buffers for bulk connections, in one pool per power of two. gRPC's own pools zero every buffer, which
// would take a ninth of all CPU time.
type bufferPool struct {
	free [21]sync.Pool // by size: 1<<i bytes
}

// bulkPool is shared by all connections of the process.
var bulkPool = new(bufferPool)

// Get implements mem.BufferPool. The buffer's contents are undefined.
func (p *bufferPool) Get(length int) *[]byte {
	class := bits.Len(uint(max(length, 1) - 1))
	if class >= len(p.free) {
		b := make([]byte, length)
		return &b
	}
	if b, ok := p.free[class].Get().(*[]byte); ok {
		*b = (*b)[:length]
		return b
	}
	b := make([]byte, length, 1<<class)
	return &b
}

// Put implements mem.BufferPool.
func (p *bufferPool) Put(b *[]byte) {
	class := bits.Len(uint(max(cap(*b), 1) - 1))
	if class < len(p.free) && cap(*b) == 1<<class {
		p.free[class].Put(b)
	}
}

// onRelease is the pool of a buffer that is lent to gRPC. gRPC's goroutines call it when they release the buffer, so it must not block.
type onRelease func(*[]byte)

// Get implements mem.BufferPool. It is never called.
func (onRelease) Get(int) *[]byte { panic("rpc: unexpected call of Get") }

// Put implements mem.BufferPool.
func (f onRelease) Put(b *[]byte) { f(b) }
