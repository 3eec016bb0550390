package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// methods lists every call of the service, from its description.
func methods() (names []string) {
	for _, m := range nodepb.Node_ServiceDesc.Methods {
		names = append(names, m.MethodName)
	}
	for _, s := range nodepb.Node_ServiceDesc.Streams {
		names = append(names, s.StreamName)
	}
	slices.Sort(names)
	return names
}

// mustCover fails unless there is exactly one case for each call.
func mustCover[T any](t *testing.T, cases map[string]T) {
	t.Helper()
	if have := slices.Sorted(maps.Keys(cases)); !slices.Equal(have, methods()) {
		t.Fatalf("cases of %v, want one for each of %v", have, methods())
	}
}

// acceptor calls serve for each connection that it accepts, on a goroutine, until the test ends.
func acceptor(t testing.TB, serve func(net.Conn)) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	gone := make(chan struct{})
	go func() {
		defer close(gone)
		var conns []net.Conn
		done := make(chan struct{})
		for {
			c, err := l.Accept()
			if err != nil {
				break
			}
			conns = append(conns, c)
			go func() { serve(c); done <- struct{}{} }()
		}
		for _, c := range conns {
			c.Close()
		}
		for range conns {
			<-done
		}
	}()
	t.Cleanup(func() { l.Close(); <-gone })
	return l.Addr().String()
}

// settings is the head of the first frame of HTTP/2 in both directions, which announces 16 KiB.
var settings = []byte{0x00, 0x40, 0x00, 0x04, 0, 0, 0, 0, 0}

// byTheByte writes a frame that never ends, one byte at a time.
func byTheByte(c net.Conn) {
	for i := 0; ; i++ {
		b := []byte{0}
		if i < len(settings) {
			b[0] = settings[i]
		}
		if _, err := c.Write(b); err != nil {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// dribbler is a node that accepts every call, never answers a control call, and sends blobs one byte at a time.
type dribbler struct {
	nodepb.UnimplementedNodeServer
}

func (dribbler) Deliver(ctx context.Context, _ *nodepb.Envelope) (*nodepb.Answer, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (dribbler) Ping(ctx context.Context, _ *nodepb.PingRequest) (*nodepb.Answer, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (dribbler) Describe(ctx context.Context, _ *nodepb.Empty) (*nodepb.Answer, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (dribbler) Status(ctx context.Context, _ *nodepb.Empty) (*nodepb.Answer, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func (dribbler) Ring(s grpc.BidiStreamingServer[nodepb.Raw, nodepb.Raw]) error {
	<-s.Context().Done()
	return s.Context().Err()
}

func dribble(s grpc.ServerStream) error {
	if err := s.SetHeader(metadata.Pairs(sizeKey, strconv.Itoa(1<<20))); err != nil {
		return err
	}
	for {
		if err := s.SendMsg(newMessage([]byte{0})); err != nil {
			return err
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (dribbler) Fetch(_ *nodepb.FetchRequest, s grpc.ServerStreamingServer[nodepb.Raw]) error {
	return dribble(s)
}

func (dribbler) Follow(_ *nodepb.FollowRequest, s grpc.ServerStreamingServer[nodepb.Raw]) error {
	return dribble(s)
}

func (dribbler) Part(_ *nodepb.PartRequest, s grpc.ServerStreamingServer[nodepb.Raw]) error {
	return dribble(s)
}

func newDribbler(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(grpc.ForceServerCodecV2(newCodec()), grpc.WaitForHandlers(true))
	nodepb.RegisterNodeServer(s, dribbler{})
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Stop()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// tolerance is the greatest delay after a deadline, on a busy machine.
const tolerance = 3 * time.Second

func TestNoPeerBlocksACallerBeyondItsDeadline(t *testing.T) {
	const deadline = 100 * time.Millisecond
	calls := map[string]func(c *Client, addr string) error{
		"Deliver": func(c *Client, addr string) error {
			_, err := c.Deliver(t.Context(), addr, wire.Envelope{})
			return err
		},
		"Ping":     func(c *Client, addr string) error { _, err := c.Ping(t.Context(), addr, 0); return err },
		"Describe": func(c *Client, addr string) error { _, err := c.Describe(t.Context(), addr); return err },
		"Status":   func(c *Client, addr string) error { _, err := c.Status(t.Context(), addr); return err },
		"Fetch":    func(c *Client, addr string) error { _, err := c.Fetch(t.Context(), addr, FetchRequest{}); return err },
		"Follow": func(c *Client, addr string) error {
			_, err := c.Follow(t.Context(), addr, wire.FollowRequest{}, deadline)
			return err
		},
		"Part": func(c *Client, addr string) error {
			ctx, cancel := context.WithTimeout(t.Context(), 3*deadline) // later than the deadline, which the client must keep by itself
			defer cancel()
			_, err := c.Part(ctx, addr, PartRequest{"x", 0, 1 << 20}, 1<<20, deadline)
			return err
		},
		"Ring": func(_ *Client, addr string) error {
			n := newNode(t, 0)
			n.start(0, []*node{n, n}, func(c *GroupConfig) {
				c.Group.Names[1], c.Addrs[1], c.SetupTimeout = "node-1", addr, deadline
			})
			n.group.Start(n.op(1, 10))
			return errors.New((<-n.down).Reason)
		},
	}
	mustCover(t, calls)
	hello := func(c net.Conn) { c.(*net.TCPConn).CloseWrite(); io.Copy(io.Discard, c) } // errors mean that the test has ended
	peers := map[string]string{
		"accepts and says nothing":      silent(t),
		"closes its half":               acceptor(t, hello),
		"greets by the byte":            acceptor(t, byTheByte),
		"answers never, or by the byte": newDribbler(t),
	}
	var all sync.WaitGroup
	for peer, addr := range peers {
		for _, secret := range []*tls.Config{nil, selfSigned(t)} {
			c := newClient(t, ClientConfig{CallTimeout: deadline, DialTimeout: deadline, ChunkTimeout: deadline, SlowestBlob: 8 << 20, TLS: secret})
			for name, call := range calls {
				all.Go(func() {
					start := time.Now()
					err := call(c, addr)
					if took := time.Since(start); err == nil || took > 3*deadline+tolerance {
						t.Errorf("peer: %s, call: %s, TLS %v: %v after %v", peer, name, secret != nil, err, took)
					}
				})
			}
		}
	}
	all.Wait()
}

func TestSilentConnectionsAreClosed(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	s := Serve(ServerConfig{Listener: listen(t), Local: TCP, ConnectTimeout: 100 * time.Millisecond, PingIdle: time.Second})
	t.Cleanup(s.Close)
	for name, say := range map[string]func(net.Conn){
		"nothing":             func(net.Conn) {},
		"the greeting alone":  func(c net.Conn) { c.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")) },
		"nothing more, ever":  func(c net.Conn) { c.(*net.TCPConn).CloseWrite() },
		"a frame by the byte": func(c net.Conn) { c.Write([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")); byTheByte(c) },
		"no answer to a ping": func(c net.Conn) {
			c.Write(append([]byte("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), 0, 0, 0, 4, 0, 0, 0, 0, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, err := net.Dial("tcp", s.Addr())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			said := make(chan struct{})
			go func() { defer close(said); say(c) }() // errors mean that the server has closed the connection, as expected
			c.SetReadDeadline(time.Now().Add(2*time.Second + tolerance))
			if _, err := io.Copy(io.Discard, c); errors.Is(err, context.DeadlineExceeded) || isTimeout(err) {
				t.Error("the connection is still there")
			}
			c.Close()
			<-said
		})
	}
}

func TestNewConnectionsDoNotBlockClose(t *testing.T) {
	const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	for _, c := range []struct{ network, says string }{
		{"tcp", ""}, {"tcp", preface[:5]}, {"tcp", preface}, {"unix", ""}, {"unix", "dlnode\x01\x00"},
	} {
		for _, secret := range []*tls.Config{nil, selfSigned(t)} {
			s := Serve(ServerConfig{Listener: listen(t), TLS: secret, ConnectTimeout: time.Minute})
			addr := s.Addr()
			if c.network == "unix" {
				names := samehost.SocketNames(netip.MustParseAddrPort(addr))
				if names == nil {
					continue
				}
				addr = names[0]
			}
			conn, err := net.Dial(c.network, addr)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := io.WriteString(conn, c.says); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Millisecond)
			closed := make(chan struct{})
			go func() {
				s.Close()
				close(closed)
			}()
			wait(t, fmt.Sprintf("Close, with a %s connection that has sent %q (TLS %v)", c.network, c.says, secret != nil), closed)
			conn.Close()
		}
	}
}

func isTimeout(err error) bool {
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// The caller has no deadline, or a late one, and does not read the answer, or does not send its request.
func TestNoCallerBlocksAServerBeyondItsDeadline(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	const limit = 100 * time.Millisecond
	never := func(ctx context.Context) ([]byte, error) { <-ctx.Done(); return nil, ctx.Err() }
	much := make([]byte, 64<<20)
	open := map[string]func(ctx context.Context, n nodepb.NodeClient) error{
		"Deliver": func(ctx context.Context, n nodepb.NodeClient) error {
			_, err := n.Deliver(ctx, &nodepb.Envelope{Trajectory: make([]byte, 32), View: make([]byte, 16)})
			return err
		},
		"Ping": func(ctx context.Context, n nodepb.NodeClient) error {
			_, err := n.Ping(ctx, &nodepb.PingRequest{})
			return err
		},
		"Describe": func(ctx context.Context, n nodepb.NodeClient) error {
			_, err := n.Describe(ctx, &nodepb.Empty{})
			return err
		},
		"Status": func(ctx context.Context, n nodepb.NodeClient) error {
			_, err := n.Status(ctx, &nodepb.Empty{})
			return err
		},
		"Fetch": func(ctx context.Context, n nodepb.NodeClient) error {
			_, err := n.Fetch(ctx, &nodepb.FetchRequest{View: make([]byte, 16)})
			return err
		},
		"Follow": func(ctx context.Context, n nodepb.NodeClient) error {
			_, err := n.Follow(ctx, &nodepb.FollowRequest{Trajectory: make([]byte, 32)})
			return err
		},
		"Part": func(ctx context.Context, n nodepb.NodeClient) error {
			ctx, cancel := context.WithTimeout(ctx, partDeadline)
			context.AfterFunc(ctx, cancel)
			_, err := n.Part(ctx, &nodepb.PartRequest{Name: "x", Length: MaxPart})
			return err
		},
		"Ring": func(ctx context.Context, n nodepb.NodeClient) error {
			ctx = metadata.AppendToOutgoingContext(ctx, fenceKey, string(fence[:]), fromKey, "nobody")
			stream, err := n.Ring(ctx)
			if err == nil { // a group that does not exist
				err = stream.RecvMsg(&message{})
			}
			return err
		},
	}
	mustCover(t, open)
	for _, answers := range []bool{false, true} {
		inside := make(chan struct{}, 1)
		busy := func(ctx context.Context) ([]byte, error) {
			defer func() { inside <- struct{}{} }()
			if answers {
				return much, nil
			}
			return never(ctx)
		}
		s := Serve(ServerConfig{
			Listener: listen(t), Local: TCP, GroupWait: limit, AnswerTimeout: limit,
			Handlers: Handlers{
				Deliver:  func(ctx context.Context, _ wire.Envelope) ([]byte, error) { return never(ctx) },
				Ping:     func(ctx context.Context, _ uint64) ([]byte, error) { return never(ctx) },
				Describe: never, Status: never,
				Fetch: func(ctx context.Context, _ FetchRequest) ([]byte, error) { return busy(ctx) },
				Follow: func(ctx context.Context, _ wire.FollowRequest) (wire.Piece, error) {
					b, err := busy(ctx)
					return wire.Piece{Bytes: b}, err
				},
				Part: func(ctx context.Context, r PartRequest) ([]byte, error) {
					if answers {
						return busy(ctx)
					}
					return nil, errors.New("this call brings its deadline")
				},
			},
		})
		t.Cleanup(s.Close)
		for name, call := range open {
			conn := newClientConn(connConfig{addr: s.Addr(), timeout: time.Second, local: TCP})
			t.Cleanup(conn.close)
			blob := name == "Fetch" || name == "Follow" || name == "Part"
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), limit+tolerance)
			defer cancel()
			err := call(context.WithoutCancel(ctx), nodepb.NewNodeClient(conn.cc))
			if took := time.Since(start); !blob && (err == nil || took > limit+tolerance) {
				t.Errorf("%s: %v after %v", name, err, took)
			}
			if !blob || name == "Part" && !answers {
				continue
			}
			wait(t, name+" is answered", inside)
			if answers && !conn.cc.WaitForStateChange(ctx, connectivity.Ready) {
				t.Errorf("%s: the connection of a caller that does not read is still open", name)
			}
		}
		eventually(t, "no call is being answered", func() bool { return len(s.parts.permits) == 0 })
		if answers {
			continue
		}
		for _, method := range methods() {
			for _, asks := range []bool{false, true} {
				stream := openAny(t, s, method)
				if asks { // without closing the stream
					_ = stream.SendMsg(newMessage(nil)) // RecvMsg returns a better error
				}
				start := time.Now()
				if err := stream.RecvMsg(&message{}); err == nil || time.Since(start) > limit+tolerance {
					t.Errorf("%s (a request %v): %v after %v", method, asks, err, time.Since(start))
				}
			}
		}
	}
}

// The caller reads everything except the last chunk, of which its window admits little.
func TestACallerThatDoesNotReadTheLastChunkIsDisconnected(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	const limit = 2 * time.Second // of which a busy machine may need one for the other chunks
	much := make([]byte, 3*blobChunk)
	for name, open := range map[string]func(n nodepb.NodeClient) (grpc.ServerStreamingClient[nodepb.Raw], error){
		"Fetch": func(n nodepb.NodeClient) (grpc.ServerStreamingClient[nodepb.Raw], error) {
			return n.Fetch(t.Context(), &nodepb.FetchRequest{View: make([]byte, 16)})
		},
		"Follow": func(n nodepb.NodeClient) (grpc.ServerStreamingClient[nodepb.Raw], error) {
			return n.Follow(t.Context(), &nodepb.FollowRequest{Trajectory: make([]byte, 32)})
		},
		"Part": func(n nodepb.NodeClient) (grpc.ServerStreamingClient[nodepb.Raw], error) {
			return n.Part(t.Context(), &nodepb.PartRequest{Name: "x", Length: MaxPart})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := Serve(ServerConfig{Listener: listen(t), Local: TCP, AnswerTimeout: limit, Handlers: Handlers{
				Fetch:  func(context.Context, FetchRequest) ([]byte, error) { return much, nil },
				Follow: func(context.Context, wire.FollowRequest) (wire.Piece, error) { return wire.Piece{Bytes: much}, nil },
				Part:   func(context.Context, PartRequest) ([]byte, error) { return much, nil },
			}})
			t.Cleanup(s.Close)
			cc, err := grpc.NewClient("passthrough:///"+s.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()),
				grpc.WithDefaultCallOptions(grpc.ForceCodecV2(newCodec())), grpc.WithStaticStreamWindowSize(64<<10))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { cc.Close() })
			stream, err := open(nodepb.NewNodeClient(cc))
			if err != nil {
				t.Fatal(err)
			}
			head, err := stream.Header()
			size, ok := blobSize(head)
			if !ok {
				t.Fatal(head, err)
			}
			for got := 0; got < int(size)-blobChunk; {
				var m message
				if err := stream.RecvMsg(&m); err != nil {
					t.Fatal(err)
				}
				got += m.buf.Len()
				m.buf.Free()
			}
			if name == "Part" && len(s.parts.permits) != 1 {
				t.Error("it does not keep its place")
			}
			ctx, cancel := context.WithTimeout(t.Context(), limit+tolerance)
			defer cancel()
			if !cc.WaitForStateChange(ctx, connectivity.Ready) {
				t.Error("the connection is still open")
			}
			eventually(t, "its place is free", func() bool { return len(s.parts.permits) == 0 })
		})
	}
}

// openAny opens a stream for any method.
func openAny(t *testing.T, s *Server, method string) grpc.ClientStream {
	t.Helper()
	conn := newClientConn(connConfig{addr: s.Addr(), timeout: time.Second, local: TCP})
	t.Cleanup(conn.close)
	ctx, cancel := context.WithTimeout(t.Context(), 2*tolerance)
	t.Cleanup(cancel)
	desc := &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}
	stream, err := conn.cc.NewStream(ctx, desc, "/"+nodepb.Node_ServiceDesc.ServiceName+"/"+method, grpc.MaxCallSendMsgSize(1<<30))
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

func TestTooLargeMessagesAreRejected(t *testing.T) {
	s := serve(t, listen(t), Handlers{})
	for _, method := range methods() {
		if method == "Ring" { // the group reads its messages
			continue
		}
		stream := openAny(t, s, method)
		if err := stream.SendMsg(newMessage(make([]byte, maxMessage+1))); err != nil && err != io.EOF {
			t.Fatal(err)
		}
		if err := stream.RecvMsg(&message{}); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("%s: %v", method, err)
		}
	}
}

// A member of a group neither reads nor sends, as a frozen process does.
func TestAFrozenMemberDoesNotBlockClose(t *testing.T) {
	n, other := newNode(t, 1), newNode(t, 0)
	n.start(1, []*node{other, n}, nil)
	if _, err := openRaw(t, n, other.id, fence); err != nil {
		t.Fatal(err)
	}
	n.group.Start(n.op(1, 4<<20))
	n.group.Close(allreduce.Broken, other.id, "it says nothing")
	if d := wait(t, "the end", n.down); d.Reason != "it says nothing" {
		t.Errorf("the group has ended for another reason than Close: %v", d.Reason)
	}
}

func TestSlowCallersDoNotBlockOthers(t *testing.T) {
	t.Parallel()
	part := make([]byte, MaxPart)
	s := serve(t, listen(t), Handlers{Part: func(context.Context, PartRequest) ([]byte, error) { return part, nil }})
	s.parts = newDataCalls(partCalls, 200*time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), partDeadline)
	defer cancel()
	for range partCalls {
		conn := newClientConn(connConfig{addr: s.Addr(), timeout: time.Second, local: TCP})
		t.Cleanup(conn.close)
		if _, err := nodepb.NewNodeClient(conn.cc).Part(ctx, &nodepb.PartRequest{Name: "x", Length: MaxPart}); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "all permits are in use", func() bool { return len(s.parts.permits) == partCalls })
	c := newClient(t, ClientConfig{})
	for range 2 * partCalls {
		got, err := c.Part(t.Context(), s.Addr(), PartRequest{"x", 0, MaxPart}, MaxPart, tolerance)
		if err != nil || len(got) != MaxPart {
			t.Fatalf("%d bytes: %v", len(got), err)
		}
	}
}

// A caller with a slow link that is still fast enough keeps its place.
func TestOnlyTooSlowCallersAreDisconnected(t *testing.T) {
	q := newDataCalls(1, time.Second)
	now := time.Now()
	a, b := net.Pipe()
	defer b.Close()
	at, done := q.track(a)
	defer done()
	then := now.Add(-time.Second)
	at.lastChunk.Store(&then)
	q.dropSlowest(now)
	a.SetDeadline(now.Add(-time.Second))
	if _, err := a.Read(make([]byte, 1)); !isTimeout(err) {
		t.Fatalf("a caller that read a chunk a second ago was disconnected: %v", err)
	}
	q.dropSlowest(now.Add(time.Millisecond))
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, io.ErrClosedPipe) {
		t.Fatalf("a caller that reads too slowly was not disconnected: %v", err)
	}
}
