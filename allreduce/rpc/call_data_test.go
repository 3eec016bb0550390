package rpc

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"

	"github.com/dlnode/dlnode/allreduce/rpc/internal/nodepb"
	"github.com/dlnode/dlnode/internal/net/wire"
)

func TestAPartOfTheDataIsCopied(t *testing.T) {
	s := serve(t, listen(t), Handlers{Part: func(_ context.Context, r PartRequest) ([]byte, error) {
		if r.Name == "missing" {
			return nil, fs.ErrNotExist
		}
		return bytes.Repeat([]byte(r.Name), r.Length+int(r.Offset)), nil
	}})
	c := newClient(t, ClientConfig{})
	for _, n := range []int{1, 5, blobChunk, 3*blobChunk + 1} {
		got, err := c.Part(t.Context(), s.Addr(), PartRequest{"x", 2, n}, int64(n+2), time.Second)
		if err != nil || !bytes.Equal(got, bytes.Repeat([]byte("x"), n+2)) {
			t.Errorf("%d bytes: %d came, %v", n, len(got), err)
		}
	}
	if _, err := c.Part(t.Context(), s.Addr(), PartRequest{Name: "missing"}, 9, time.Second); !errors.Is(err, fs.ErrNotExist) || wire.KindOf(err) != 0 {
		t.Errorf("what isn't there: %v", err)
	}
	for name, r := range map[string]PartRequest{
		"more than is wanted": {"x", 0, 10},
		"more than is given":  {"x", 0, MaxPart + 1},
		"a long name":         {string(bytes.Repeat([]byte("x"), maxPartName+1)), 0, 1},
		"before the start":    {"x", -1, 1},
	} {
		if _, err := c.Part(t.Context(), s.Addr(), r, 9, time.Second); wire.KindOf(err) != wire.Rejected {
			t.Errorf("%s: %v, want a rejection", name, err)
		}
	}
}

func TestTheNameOfAPartMayListTheRangesOfAFeed(t *testing.T) {
	s := serve(t, listen(t), Handlers{Part: func(context.Context, PartRequest) ([]byte, error) {
		return []byte("x"), nil
	}})
	ranges := bytes.Repeat([]byte("9223372036854775807-9223372036854775807-2097152,"), 256)
	r := PartRequest{Name: "feed/values/" + string(ranges)}
	if _, err := newClient(t, ClientConfig{}).Part(t.Context(), s.Addr(), r, 1, time.Minute); err != nil {
		t.Error(err)
	}
}

func TestASilentDonorOfDataIsATimeout(t *testing.T) {
	s := serve(t, listen(t), Handlers{Part: func(ctx context.Context, _ PartRequest) ([]byte, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}})
	c := newClient(t, ClientConfig{})
	if _, err := c.Part(t.Context(), s.Addr(), PartRequest{"x", 0, 1}, 9, 50*time.Millisecond); wire.KindOf(err) != wire.Timeout {
		t.Errorf("got %v, want a timeout", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Part(ctx, s.Addr(), PartRequest{"x", 0, 1}, 9, time.Minute); wire.KindOf(err) != wire.Canceled {
		t.Errorf("got %v, want canceled", err)
	}
}

func TestACallForDataNeedsADeadline(t *testing.T) {
	if _, err := partRequest(t.Context(), &nodepb.PartRequest{Name: "x", Length: 1}); err == nil {
		t.Error("a call without a deadline is answered")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*partDeadline)
	defer cancel()
	if _, err := partRequest(ctx, &nodepb.PartRequest{Name: "x", Length: 1}); err == nil {
		t.Error("a call with a deadline far ahead is answered")
	}
}

func TestReceivedCountsTheBytesOfAllParts(t *testing.T) {
	s := serve(t, listen(t), Handlers{Part: func(_ context.Context, r PartRequest) ([]byte, error) { return make([]byte, r.Length), nil }})
	c := newClient(t, ClientConfig{})
	for _, n := range []int{5, blobChunk + 1} {
		if _, err := c.Part(t.Context(), s.Addr(), PartRequest{"x", 0, n}, int64(n), time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	if got := c.Received(); got != blobChunk+6 {
		t.Errorf("received %d bytes, want %d", got, blobChunk+6)
	}
}

func TestANodeWithoutDataRejectsACallForIt(t *testing.T) {
	s, c := serve(t, listen(t), Handlers{}), newClient(t, ClientConfig{})
	_, err := c.Part(t.Context(), s.Addr(), PartRequest{"x", 0, 1}, 1, time.Minute)
	if wire.KindOf(err) != wire.Rejected || !strings.Contains(err.Error(), errNoHandler.Error()) {
		t.Errorf("got %v, want the rejection %q", err, errNoHandler)
	}
}

func TestAReversedRangeIsRejected(t *testing.T) {
	s := serve(t, listen(t), Handlers{})
	_, err := newClient(t, ClientConfig{}).Follow(t.Context(), s.Addr(), wire.FollowRequest{Lo: 2, Hi: 1}, time.Minute)
	if wire.KindOf(err) != wire.Rejected || !strings.Contains(err.Error(), "malformed request") {
		t.Errorf("got %v, want a rejection", err)
	}
}

// fixedBlob is a stream that announces a size, and then sends the bytes of left one by one.
type fixedBlob struct {
	grpc.ClientStream
	size, left string
}

func (s *fixedBlob) Header() (metadata.MD, error) { return metadata.Pairs(sizeKey, s.size), nil }

func (s *fixedBlob) RecvMsg(m any) error {
	if s.left == "" {
		return io.EOF
	}
	m.(*message).buf, s.left = mem.SliceBuffer(s.left[:1]), s.left[1:]
	return nil
}

func TestABlobMustHaveTheAnnouncedSize(t *testing.T) {
	for sent, want := range map[string]string{"ab": "truncated blob: expected 3 bytes, received 2", "abcd": "too long: expected 3 bytes, received 4"} {
		_, err := receiveBlob(&fixedBlob{size: "3", left: sent}, 9, func(int64, int) {})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", sent, err, want)
		}
	}
}
