package rpc

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// blobChunk is the size of a message with a part of a blob, in bytes.
const blobChunk = 512 << 10

// blobCall is a call whose response is a blob.
type blobCall struct {
	op, addr string
	silence  time.Duration // maximum time in which the connection receives no byte
	maxBytes int64
	minRate  int64 // in bytes per second, with a grace period of ChunkTimeout; 0 means no limit
	open     func(ctx context.Context, p *pooledConn) (grpc.ClientStream, error)
}

// copyBlob receives a blob on the bulk connection. took is the time from its header to its last byte.
func (c *Client) copyBlob(ctx context.Context, b blobCall) (blob []byte, took time.Duration, err error) {
	key := connKey{b.addr, true}
	p := c.acquire(key)
	if p == nil {
		return nil, 0, &wire.Error{Op: b.op, Addr: b.addr, Kind: wire.Canceled, Message: "the client is closed"}
	}
	blob, took, err = c.receive(ctx, p, b)
	c.release(key, p, err)
	return blob, took, err
}

func (c *Client) receive(ctx context.Context, p *pooledConn, b blobCall) (blob []byte, took time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.bulkBytes.calls.Add(1)
	defer c.bulkBytes.calls.Add(-1)
	abort := func(why string) func() {
		return func() { cancel(&wire.Error{Op: b.op, Addr: b.addr, Kind: wire.Timeout, Message: why}) }
	}
	defer afterStall(&p.read, b.silence, abort("no data for "+formatDuration(b.silence)))()
	stream, err := b.open(ctx, p)
	if err != nil {
		return nil, 0, blobError(ctx, b, err, p.dialErr(), nil)
	}
	var whole *time.Timer
	var start time.Time
	blob, err = receiveBlob(stream, b.maxBytes, func(size int64, chunk int) {
		if start.IsZero() {
			start = time.Now()
		}
		if whole == nil && b.minRate > 0 {
			limit := c.cfg.ChunkTimeout + time.Duration(float64(size)/float64(b.minRate)*float64(time.Second))
			why := fmt.Sprintf("%d bytes were not received within %s", size, formatDuration(limit))
			whole = time.AfterFunc(limit, abort(why))
		}
		c.received.Add(uint64(chunk))
	})
	if whole != nil {
		whole.Stop()
	}
	if err != nil {
		return nil, 0, blobError(ctx, b, err, p.dialErr(), stream.Trailer())
	}
	return blob, time.Since(start), nil
}

// Received returns the number of bytes of blobs received so far.
func (c *Client) Received() uint64 { return c.received.Load() }

// BulkBytes returns the number of bytes read from the connections for blobs so far. Unlike Received, it grows while a
// chunk is still incomplete.
func (c *Client) BulkBytes() uint64 { return c.bulkBytes.bytes.Load() }

// receiveBlob reads a stream to its end. progress is called with the announced size and the length of each chunk. It fails if
// the blob does not have the announced size.
func receiveBlob(stream grpc.ClientStream, limit int64, progress func(size int64, chunk int)) ([]byte, error) {
	head, err := stream.Header()
	if err != nil {
		return nil, err
	}
	size, announced := blobSize(head)
	if announced && size > limit {
		return nil, status.Errorf(codes.FailedPrecondition, "blob size %d exceeds the limit of %d bytes", size, limit)
	}
	progress(size, 0)
	blob := make([]byte, 0, min(size, 64<<20))
	for {
		var m message
		if err := stream.RecvMsg(&m); err == io.EOF && announced && int64(len(blob)) == size {
			return blob, nil
		} else if err == io.EOF {
			return nil, status.Errorf(codes.DataLoss, "truncated blob: expected %d bytes, received %d", size, len(blob))
		} else if err != nil {
			return nil, err
		}
		progress(size, m.buf.Len())
		blob = append(blob, m.buf.ReadOnlyData()...)
		m.buf.Free()
		if int64(len(blob)) > size {
			return nil, status.Errorf(codes.DataLoss, "blob too long: expected %d bytes, received %d", size, len(blob))
		}
	}
}

// blobSize returns the announced size of a blob. There is none if the node rejected the call.
func blobSize(head metadata.MD) (size int64, ok bool) {
	v := head.Get(sizeKey)
	if len(v) != 1 {
		return 0, false
	}
	size, err := strconv.ParseInt(v[0], 10, 64)
	return max(size, 0), err == nil && size >= 0
}

// blobError classifies err, unless receive itself has cancelled the call with an error.
func blobError(ctx context.Context, b blobCall, err, dialErr error, trailer metadata.MD) error {
	if cause, ok := context.Cause(ctx).(*wire.Error); ok {
		return cause
	}
	if st, ok := status.FromError(err); ok && st.Code() == codes.NotFound {
		return fmt.Errorf("rpc: %s %s: %s: %w", b.op, b.addr, st.Message(), fs.ErrNotExist)
	}
	return classify(b.op, b.addr, err, dialErr, trailer)
}

// sendBlob sends a blob, given in parts, in chunks that are not copied. It returns when gRPC has released the last one. It
// reports each chunk to t, if that is not nil.
func sendBlob(stream grpc.ServerStream, t *dataCaller, parts ...[]byte) error {
	left := 0
	for _, p := range parts {
		left += len(p)
	}
	if err := stream.SetHeader(metadata.Pairs(sizeKey, strconv.Itoa(left))); err != nil {
		return err
	}
	for _, p := range parts {
		for c := range slices.Chunk(p, blobChunk) {
			m := newMessage(c)
			if left -= len(c); left == 0 {
				m = trackedMessage(c)
			}
			if err := stream.SendMsg(m); err != nil {
				return err
			}
			if t != nil {
				t.tookChunk()
			}
		}
	}
	return nil
}
