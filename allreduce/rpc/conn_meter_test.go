package rpc

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/net/wire"
)

// pacedListener accepts connections that send at most 4 KiB at a time, with pauses.
type pacedListener struct {
	net.Listener
	pause time.Duration
}

type pacedConn struct {
	net.Conn
	pause time.Duration
}

func (l pacedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pacedConn{c, l.pause}, nil
}

func (c pacedConn) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		time.Sleep(c.pause)
		var n int
		n, err = c.Conn.Write(b[written:min(written+4<<10, len(b))])
		written += n
	}
	return written, err
}

// One chunk takes more than twice the time limits of the client and of the server.
func TestABlobOnASlowLinkDoesNotTimeOut(t *testing.T) {
	t.Parallel()
	const limit = time.Second
	blob := make([]byte, blobChunk+1)
	for name, copyBlob := range map[string]func(c *Client, addr string) ([]byte, error){
		"Follow": func(c *Client, addr string) ([]byte, error) {
			p, err := c.Follow(t.Context(), addr, wire.FollowRequest{}, limit)
			return p.Bytes, err
		},
		"Part": func(c *Client, addr string) ([]byte, error) {
			return c.Part(t.Context(), addr, PartRequest{Name: "x"}, MaxPart, limit)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			handlers := Handlers{
				Follow: func(context.Context, wire.FollowRequest) (wire.Piece, error) { return wire.Piece{Bytes: blob}, nil },
				Part:   func(context.Context, PartRequest) ([]byte, error) { return blob, nil },
			}
			slow := pacedListener{listen(t), limit / 50}
			s := Serve(ServerConfig{Listener: slow, Local: TCP, AnswerTimeout: limit, Handlers: handlers})
			t.Cleanup(s.Close)
			c := newClient(t, ClientConfig{})
			got, err := copyBlob(c, s.Addr())
			if err != nil || len(got) != len(blob) || c.BulkBytes() < uint64(len(blob)) {
				t.Errorf("got %d of %d bytes, and counted %d: %v", len(got), len(blob), c.BulkBytes(), err)
			}
		})
	}
}
