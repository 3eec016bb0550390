package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// socketRing is one rank's part in a ring of plain sockets, which shows what the network alone takes for an all-reduce. In each of
// its 2(n−1) steps a rank sends an nth of the vector to the right and receives as much from the left. As in a real ring, a step
// begins only when the previous one has arrived.
type socketRing struct {
	world       int
	left, right net.Conn
	from, to    []byte     // buffers for receiving and sending
	steps       chan int   // bytes to send
	sent        chan error // the result for each step
	total       uint64     // bytes sent so far
}

// pieceBytes is the size of a read or write.
const pieceBytes = 256 << 10

// inlineBytes fit into the sockets' buffers, so they are sent without another goroutine.
const inlineBytes = 32 << 10

// openRaw connects to both neighbors. The left one connects to l, and shows by the world's fence that it is one of its ranks.
func openRaw(ctx context.Context, l net.Listener, o *openRequest, rightAddr string) (*socketRing, error) {
	rank, world := o.Rank, o.World
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { l.Close() })() // ends Accept; the listener is not used afterwards
	r := &socketRing{world: world, from: make([]byte, pieceBytes), to: make([]byte, pieceBytes), steps: make(chan int), sent: make(chan error, 1)}
	dialed := make(chan error, 1)
	go func() {
		var err error
		if r.right, err = new(net.Dialer).DialContext(ctx, l.Addr().Network(), rightAddr); err == nil {
			_, err = r.right.Write(o.Fence)
		}
		dialed <- err
	}()
	left, err := l.Accept()
	for err == nil && !hasKey(left, o.Fence) {
		left.Close()
		left, err = l.Accept()
	}
	if e := <-dialed; e != nil || err != nil {
		for _, c := range []net.Conn{left, r.right} {
			if c != nil {
				c.Close()
			}
		}
		return nil, fmt.Errorf("connecting %s to its ring neighbors (next: %s): %w", rankName(rank), rankName((rank+1)%world), errors.Join(e, err))
	}
	r.left = left
	go r.send()
	return r, nil
}

// send writes so many bytes for each value in steps, until that is closed.
func (r *socketRing) send() {
	for n := range r.steps {
		r.sent <- r.write(n)
	}
	close(r.sent)
}

func (r *socketRing) write(n int) (err error) {
	for ; n > 0 && err == nil; n -= len(r.to) {
		_, err = r.right.Write(r.to[:min(n, len(r.to))])
	}
	return err
}

func (r *socketRing) read(n int) (err error) {
	for ; n > 0 && err == nil; n -= len(r.from) {
		_, err = io.ReadFull(r.left, r.from[:min(n, len(r.from))])
	}
	return err
}

// do sends and receives what an all-reduce of a vector of so many bytes needs, and returns its time. It fails when ctx ends.
func (r *socketRing) do(ctx context.Context, bytes int) (took time.Duration, err error) {
	defer context.AfterFunc(ctx, func() {
		past := time.Unix(1, 0)
		_ = r.left.SetDeadline(past) // an error means that it is closed, which has the same effect
		_ = r.right.SetDeadline(past)
	})()
	start, chunk := time.Now(), (bytes+r.world-1)/r.world
	for i := 0; i < 2*(r.world-1) && err == nil; i++ {
		r.total += uint64(chunk)
		err = r.step(chunk)
	}
	return time.Since(start), err
}

func (r *socketRing) step(chunk int) error {
	if chunk <= inlineBytes {
		if err := r.write(chunk); err != nil {
			return err
		}
		return r.read(chunk)
	}
	r.steps <- chunk
	err := r.read(chunk)
	if err != nil {
		r.right.Close() // ends send
	}
	return errors.Join(err, <-r.sent)
}

// close closes the ring. No call may be in progress.
func (r *socketRing) close() {
	r.left.Close()
	r.right.Close()
	close(r.steps)
	<-r.sent
}
