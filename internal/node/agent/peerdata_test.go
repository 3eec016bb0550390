package agent

import (
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce/rpc"
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/node/pull"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

// dataServer starts a server that answers requests for data by part.
func dataServer(t *testing.T, id string, part func(context.Context, rpc.PartRequest) ([]byte, error)) view.Fact {
	t.Helper()
	l := must(net.Listen("tcp", "127.0.0.1:0"))(t)
	s := rpc.Serve(rpc.ServerConfig{Listener: l, Handlers: rpc.Handlers{Part: part}})
	t.Cleanup(s.Close)
	return view.Fact{ID: id, Incarnation: 1, Addr: s.Addr(), Trajectory: [32]byte{1}}
}

// newTestData reads from the given servers. It also returns its log.
func newTestData(t *testing.T, servers ...view.Fact) (*peerData, *testlog.Text) {
	t.Helper()
	c := rpc.NewClient(rpc.ClientConfig{CallTimeout: busy})
	t.Cleanup(c.Close)
	log := &testlog.Text{}
	p := newPeerData(c, slog.New(slog.NewTextHandler(log, nil)))
	for _, f := range servers {
		p.up(f)
	}
	return p, log
}

// good answers with the offset as 8 bytes, as get expects.
func good(_ context.Context, r rpc.PartRequest) ([]byte, error) {
	return pull.Compress(binary.LittleEndian.AppendUint64(nil, uint64(r.Offset))), nil
}

func TestReadLargerThanAnAnswerFails(t *testing.T) {
	t.Parallel()
	p, _ := newTestData(t, dataServer(t, "a", good))
	ctx, cancel := context.WithTimeout(t.Context(), busy)
	defer cancel()
	_, err := p.Part(ctx, "x", 0, make([]byte, rpc.MaxPart+1), func(int) error { return nil })
	if err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "exceeds the limit of 8388608 for peer transfers") {
		t.Errorf("got %v", err)
	}
}

// failingData counts reads, which fail while broken is set.
type failingData struct {
	dataset.Dataset
	reads  atomic.Int64
	broken atomic.Bool
}

func (f *failingData) Read(i int, x, y []float32) (uint64, error) {
	f.reads.Add(1)
	if f.broken.Load() {
		return 0, errors.New("bad sector")
	}
	return f.Dataset.Read(i, x, y)
}

func TestSharedDataAreOpenedOnceAndAgainAfterAnError(t *testing.T) {
	t.Parallel()
	j, train, test, err := testjobs.Stopping()
	if err != nil {
		t.Fatal(err)
	}
	data := &failingData{Dataset: train}
	task := must(step.NewTask(j, data, test))(t)
	d := &sharedData{open: func() (*dataset.Share, error) { return task.Share(t.Context()) }, busy: make(chan struct{}, 1)}
	data.broken.Store(true)
	if _, err := d.get(t.Context()); err == nil {
		t.Fatal("no error from a broken disk")
	}
	data.broken.Store(false)
	first := must(d.get(t.Context()))(t)
	read := data.reads.Load()
	if again, err := d.get(t.Context()); err != nil || again != first || data.reads.Load() != read {
		t.Errorf("%v; opened again: %v, %d reads, then %d", err, again != first, read, data.reads.Load())
	}
}

// get reads 8 bytes from p and checks them.
func get(ctx context.Context, p *peerData, off int64) error {
	dst := make([]byte, 8)
	_, err := p.Part(ctx, "x", off, dst, func(n int) error {
		if n != 8 || binary.LittleEndian.Uint64(dst) != uint64(off) {
			return errors.New("not the expected 8 bytes")
		}
		return nil
	})
	return err
}

func TestNodeWithoutUsableDataIsSkipped(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	for name, c := range map[string]struct {
		part func(context.Context, rpc.PartRequest) ([]byte, error)
		log  string
	}{
		"corrupt":  {func(context.Context, rpc.PartRequest) ([]byte, error) { return make([]byte, 8), nil }, "a node sent corrupt data"},
		"too much": {func(context.Context, rpc.PartRequest) ([]byte, error) { return make([]byte, 9), nil }, ""},
		"nothing":  {func(context.Context, rpc.PartRequest) ([]byte, error) { return nil, fs.ErrNotExist }, ""},
		"rejected": {func(context.Context, rpc.PartRequest) ([]byte, error) { return nil, errStarting }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, log := newTestData(t, dataServer(t, "bad", c.part), dataServer(t, "good", good))
			for off := int64(1); off < 50; off++ {
				if err := get(t.Context(), p, off); err != nil {
					t.Fatal(err)
				}
			}
			if !strings.Contains(log.String(), c.log) {
				t.Errorf("the log has %q, want %q", log, c.log)
			}
		})
	}
}

func TestNodeThatDoesNotAnswerIsSkippedAfterATimeout(t *testing.T) {
	longtest.OnlyOrRaced(t)
	t.Parallel()
	asked := make(chan struct{}, 100)
	silent := dataServer(t, "silent", func(ctx context.Context, _ rpc.PartRequest) ([]byte, error) {
		asked <- struct{}{}
		<-ctx.Done()
		return nil, ctx.Err()
	})
	p, _ := newTestData(t, silent)
	done := make(chan error, 1)
	go func() { done <- get(t.Context(), p, 7) }()
	<-asked
	p.up(dataServer(t, "good", good))
	if err := <-done; err != nil || len(asked) > 0 {
		t.Errorf("%v after %d further requests to the silent node", err, len(asked))
	}
}

func TestReadWaitsForANodeWithTheData(t *testing.T) {
	t.Parallel()
	p, _ := newTestData(t)
	ctx, end := context.WithCancelCause(t.Context())
	given, gaveUp := make(chan error, 1), make(chan error, 1)
	go func() { given <- get(t.Context(), p, 7) }()
	go func() { gaveUp <- get(ctx, p, 8) }()
	for p.waiting() != "data: cannot find a node that has x" {
		select {
		case err := <-given:
			t.Fatalf("the read did not wait: %v", err)
		case <-time.After(time.Millisecond):
		}
	}
	why := errors.New("the generation has ended")
	end(why)
	if err := <-gaveUp; !errors.Is(err, why) {
		t.Errorf("given up with %v, want %v", err, why)
	}
	p.up(dataServer(t, "good", good))
	if err := <-given; err != nil {
		t.Error(err)
	}
	if w := p.waiting(); w != "" {
		t.Errorf("still waiting: %s", w)
	}
}

func TestOnlyNodesOfTheRunAreAskedForData(t *testing.T) {
	f := view.Fact{ID: "fresh", Incarnation: 1, Addr: "127.0.0.1:1"}
	p, _ := newTestData(t, f)
	if got := p.candidates(time.Now()); len(got) != 0 {
		t.Errorf("%v would be asked", got)
	}
	f.Trajectory = [32]byte{1}
	p.up(f)
	p.restrict([32]byte{2})
	if got := p.candidates(time.Now()); len(got) != 0 {
		t.Errorf("%v would be asked", got)
	}
	p.restrict([32]byte{1})
	if got := p.candidates(time.Now()); len(got) != 1 {
		t.Errorf("%v would be asked, want one", got)
	}
	p.down(f)
	if got := p.training(); len(got) != 0 {
		t.Errorf("%v is still known", got)
	}
}
