package rpc

import (
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/mem"

	"github.com/dlnode/dlnode/allreduce"
)

// message is a message of raw bytes, for streams without protobuf.
type message struct {
	bufs      mem.BufferSlice // bytes to send; sending frees them
	released  chan struct{}   // if not nil, closed when gRPC has released them
	buf       mem.Buffer      // bytes received, which the caller frees; or, if large and piecewise:
	pieces    mem.BufferSlice
	piecewise bool
}

// newMessage returns a message with b, which must not change.
func newMessage(b []byte) *message { return &message{bufs: mem.BufferSlice{mem.SliceBuffer(b)}} }

// trackedMessage is like newMessage, but the message signals when gRPC has released b.
func trackedMessage(b []byte) *message {
	if len(b) < minPooled {
		b = append(make([]byte, 0, minPooled), b...)
	}
	gone := make(chan struct{})
	return &message{bufs: mem.BufferSlice{mem.NewBuffer(&b, onRelease(func(*[]byte) { close(gone) }))}, released: gone}
}

// minPooled is a buffer size that gRPC returns to the pool. It leaves buffers below 1 KiB to the garbage collector.
const minPooled = 2 << 10

// codec sends messages unchanged and leaves everything else to protobuf.
type codec struct{ proto encoding.CodecV2 }

func newCodec() encoding.CodecV2 { return codec{encoding.GetCodecV2(proto.Name)} }

// Marshal implements encoding.CodecV2. gRPC frees the buffers once they are sent.
func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(*message); ok {
		return m.bufs, nil
	}
	return c.proto.Marshal(v)
}

// Unmarshal implements encoding.CodecV2. A message that arrived in several HTTP/2 frames is copied into one buffer, with the
// same alignment as behind gRPC's prefix.
func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	m, ok := v.(*message)
	if !ok {
		return c.proto.Unmarshal(data, v)
	}
	m.pieces = nil
	if len(data) == 1 {
		data[0].Ref()
		m.buf = data[0]
		return nil
	}
	if m.piecewise && data.Len() > smallMessage && data[0].Len() >= messagePad+allreduce.FrameOverhead {
		data.Ref()
		m.pieces = data
		return nil
	}
	b := bulkPool.Get(messagePrefix + data.Len())
	data.CopyTo((*b)[messagePrefix:])
	all := mem.NewBuffer(b, bulkPool)
	m.buf = all.Slice(messagePrefix, len(*b))
	all.Free()
	return nil
}

const (
	// messagePrefix is the number of bytes that gRPC puts before a message.
	messagePrefix = 5
	// messagePad is the number of zeros before the frames of a message. They align the frames, and their elements, in the
	// receiver's memory.
	messagePad = 8 - messagePrefix
)

// frames returns the frames of a message, none if it is too short.
func frames(b []byte) []byte { return b[min(messagePad, len(b)):] }

// Name implements encoding.CodecV2. It is protobuf's, so that every gRPC client can make control calls.
func (c codec) Name() string { return proto.Name }
