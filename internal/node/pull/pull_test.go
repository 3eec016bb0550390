package pull

import (
	"bytes"
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/checkpoint"
)

// serve serves the checkpoints in a directory. It returns its address and a client.
func serve(t *testing.T, dir string, before func(rpc.PartRequest) error) (addr string, c *rpc.Client) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := rpc.Serve(rpc.ServerConfig{Listener: l, Handlers: rpc.Handlers{Part: func(_ context.Context, r rpc.PartRequest) ([]byte, error) {
		if err := before(r); err != nil {
			return nil, err
		}
		p, path := Of(r.Name)
		if p != Checkpoints {
			return nil, errors.New("it asks for something else")
		}
		return Answer(dir, path, r.Offset, r.Length)
	}}})
	t.Cleanup(s.Close)
	c = rpc.NewClient(rpc.ClientConfig{})
	t.Cleanup(c.Close)
	return s.Addr(), c
}

// state has a model that is sent in two parts.
func state(version uint64) *checkpoint.Snapshot {
	weights := make([]float32, rpc.MaxPart/4+10)
	weights[len(weights)-1] = float32(version)
	return &checkpoint.Snapshot{
		Trajectory: [32]byte{7}, Transition: version, Step: version, Meta: []byte("{}"), Job: []byte("{}"),
		Model: []checkpoint.Tensor{{Name: "dense/kernel", Shape: []int{len(weights)}, Data: weights}},
	}
}

func TestTheNewestValidCheckpointIsCopied(t *testing.T) {
	dir := t.TempDir()
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		t.Fatal(err)
	}
	var broken error
	addr, c := serve(t, dir, func(r rpc.PartRequest) error {
		if strings.HasSuffix(r.Name, "model.safetensors") {
			return broken
		}
		return nil
	})
	if _, _, err := Newest(t.Context(), c, addr, [32]byte{7}, nil); !errors.Is(err, checkpoint.ErrNone) {
		t.Errorf("without a checkpoint: %v", err)
	}
	var newest checkpoint.Saved
	for _, version := range []uint64{3, 20} {
		if newest, err = store.Save(state(version)); err != nil {
			t.Fatal(err)
		}
	}
	got, _, err := Newest(t.Context(), c, addr, [32]byte{7}, nil)
	if err != nil || checkpoint.Digest(got) != newest.Digest {
		t.Fatalf("got %v, error %v", got, err)
	}
	broken = errors.New("out of order")
	if _, _, err := Newest(t.Context(), c, addr, [32]byte{7}, nil); err == nil || !strings.Contains(err.Error(), "out of order") {
		t.Errorf("a node that can't read its disk: %v", err)
	}
	broken = nil
	if err := os.Truncate(filepath.Join(newest.Path, "model.safetensors"), 99); err != nil {
		t.Fatal(err)
	}
	got, skipped, err := Newest(t.Context(), c, addr, [32]byte{7}, nil)
	if err != nil || got.Transition != 3 || len(skipped) != 1 {
		t.Errorf("with a corrupt checkpoint: got %v, skipped %v, error %v", got, skipped, err)
	}
}

func TestOnlyCheckpointsAreServed(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"secret", "../secret", "/etc/", "0123456789abcdef/../secret", "0123456789abcdef/000000000001/.hold", "./"} {
		if b, err := Answer(dir, name, 0, 10); err == nil {
			t.Errorf("%s: %q", name, b)
		}
	}
}

// Nodes of different releases train together, so the names must not change.
func TestRequestsNameTheirPayloads(t *testing.T) {
	for name, want := range map[string]Payload{
		"invitation": Invitation, "large": Large, "scores/ab": Scores, "start/index": Start, "features": Features, "past/losses": History,
		"checkpoints/": Checkpoints, "pack/index.json": Data, "features.npy": Data,
	} {
		if got, rest := Of(name); got != want || got.Join(rest).Name != name {
			t.Errorf("%s is %q of %+v, want %+v", name, rest, got, want)
		}
	}
}

func TestPaddingIsNotSent(t *testing.T) {
	t.Parallel()
	part := append([]byte("a short text"), make([]byte, 64<<10)...)
	sent, dst := Compress(part), make([]byte, len(part)+1)
	if n, err := Decompress(dst, sent); err != nil || !bytes.Equal(dst[:n], part) || len(sent) > 100 {
		t.Errorf("%d bytes were sent as %d and arrived as %d, error %v", len(part), len(sent), n, err)
	}
	if _, err := Decompress(dst[:len(part)-1], sent); err == nil {
		t.Error("a part that is longer than requested is accepted")
	}
	if _, err := Decompress(dst, sent[:len(sent)-1]); err == nil {
		t.Error("a truncated part is accepted")
	}
}
