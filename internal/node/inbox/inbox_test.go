package inbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/testutil/testjobs"
)

var (
	layout = &batches.Layout{Inputs: []batches.Input{{Width: 5, Divisor: 1}}, Target: 1, MostSamples: 20}
	whole  = batches.Forecast{Hi: 1, Units: 1, Ahead: 6}
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A writer has the directory of a feed.
type writer struct {
	*Store
	checkpoints string
}

func newWriter(t *testing.T) writer {
	dir := t.TempDir()
	w := writer{NewStore(dir), dir}
	must(t, os.MkdirAll(w.dir, 0o700))
	return w
}

func (w writer) write(t *testing.T, first int, block []byte) {
	t.Helper()
	must(t, files.Replace(w.path(uint64(first)), block))
}

const (
	photos       = 8 // in a batch
	photoValues  = 1 << 14
	photoBatches = 12
	photoStep    = "the step of all batches"
)

// writePhotos writes a block for each batch. A part has two photos, whose values have 256 levels.
func writePhotos(t *testing.T) (writer, program.Tensor) {
	w, x := newWriter(t), program.NewTensor(program.Float32.Of(photos, photoValues))
	for i := range x.Len() {
		program.Elements[float32](x)[i] = float32((i*7+i/photoValues)%256) / 255
	}
	must(t, os.WriteFile(w.programPath(batches.HashOfProgram(photoStep)), []byte(photoStep), 0o600))
	var hash batches.Hash
	for number := range uint64(photoBatches) {
		label := batches.Label{Samples: photos, Program: photoStep}
		if number == 5 {
			label.Flags = batches.IsLast
		}
		var batch []byte
		batch, hash = batches.EncodeTensors(hash, label, 2, x)
		header := batches.Header{First: number, End: number + 1, HasTensors: true}
		w.write(t, int(number), append(header.Encode(), batch...))
	}
	return w, x
}

// open returns a running inbox.
func open(t *testing.T, checkpoints string, peers ...Source) *Inbox {
	return openWith(t, Config{Checkpoints: checkpoints}, peers...)
}

func openWith(t *testing.T, cfg Config, peers ...Source) *Inbox {
	cfg.Peers, cfg.Log = func() []Source { return peers }, slog.New(slog.DiscardHandler)
	in := New(cfg, layout)
	var running sync.WaitGroup
	running.Go(func() { in.Run(t.Context()) })
	t.Cleanup(running.Wait)
	return in
}

// openHost returns the inbox of a node with a relay to a client.
func openHost(t *testing.T, client Source, peers ...Source) *Inbox {
	relay, err := NewRelay(t.Context(), client)
	must(t, err)
	checkpoints := t.TempDir()
	must(t, relay.Offer(checkpoints))
	return openWith(t, Config{Checkpoints: checkpoints, IsGuest: true}, peers...)
}

// get returns a batch with the parts of a forecast.
func get(ctx context.Context, in *Inbox, number uint64, f batches.Forecast) (*batches.Batch, error) {
	b, err := in.Peek(number, f)
	if b == nil {
		b, err = in.Await(ctx)
	}
	if err != nil {
		return nil, err
	}
	return b, in.Fetch(f.Parts(b))(ctx)
}

func TestANodeGetsAnyBatchOfVersion1OnceItIsWritten(t *testing.T) {
	t.Parallel()
	feed, w := testjobs.Fed{Training: true, Epochs: 20}.Batches(), newWriter(t)
	nodes := []*Inbox{open(t, w.checkpoints), openHost(t, w.Answer)}
	mustGet := func(numbers ...uint64) {
		t.Helper()
		for _, in := range nodes {
			for _, number := range numbers {
				b, err := get(t.Context(), in, number, whole)
				if err != nil || b.Number != number || !slices.Equal(b.Hash[:], feed[number][32:64]) {
					t.Fatalf("batch %d: got %+v, %v", number, b, err)
				}
			}
		}
	}
	if b, err := nodes[0].Peek(0, whole); b != nil || err != nil {
		t.Fatalf("an empty feed gives %v, %v", b, err)
	}
	w.write(t, 0, testjobs.Block(feed, 0, 3))
	w.write(t, 3, testjobs.Block(feed, 3, 4))
	mustGet(0, 1, 2, 3)
	w.write(t, 4, testjobs.Block(feed, 4, 9))
	w.write(t, 9, testjobs.Block(feed, 9, 12))
	mustGet(4, 10, 1, 2, 3, 8) // after a copy of the state, and after a rollback

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := get(ctx, nodes[0], 12, whole); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled wait ends with %v", err)
	}
}

func TestEachHostReceivesOnlyItsShardInAByteForEachValue(t *testing.T) {
	t.Parallel()
	w, x := writePhotos(t)
	for name, c := range map[string]struct {
		forecast batches.Forecast
		photos   int64 // of the whole feed
	}{
		"parts of batches": {batches.Forecast{Lo: 1, Hi: 2, Units: 4, UnitSamples: 2}, 2 * photoBatches},
		"whole batches":    {batches.Forecast{Lo: 2, Hi: 3, Units: 4}, 2 * photos}, // those with the numbers 2 and 8
	} {
		var received, programs atomic.Int64
		in := openHost(t, func(ctx context.Context, request string) ([]byte, error) {
			answer, err := w.Answer(ctx, request)
			if strings.HasPrefix(request, askValues) {
				received.Add(int64(len(answer)))
			} else if strings.HasPrefix(request, askProgram) {
				programs.Add(1)
			}
			return answer, err
		})
		var b *batches.Batch
		for number, f := uint64(0), c.forecast; number < photoBatches; number, f = number+1, f.After(b) {
			var err error
			b, err = get(t.Context(), in, number, f)
			must(t, err)
		}
		got := float64(received.Load()) / float64(c.photos*photoValues)
		if got < 1 || got > 1.05 || programs.Load() != 1 {
			t.Errorf("%s: it has received %.2f bytes per value, and its program %d times", name, got, programs.Load())
		}

		must(t, in.Fetch(b.Parts(0, photos))(t.Context())) // as for a spot check
		values := make([]byte, len(x.Data))
		if b.CopyValues(values, 0, 0); !slices.Equal(values, x.Data) || b.Program != photoStep {
			t.Errorf("%s: the values or the program %q have changed", name, b.Program)
		}
	}
}

func TestPartsArriveBeforeTheNodeAsksForThem(t *testing.T) {
	t.Parallel()
	w, _ := writePhotos(t)
	in := openHost(t, w.Answer)
	_, err := get(t.Context(), in, 0, whole)
	must(t, err)
	must(t, in.await(t.Context(), func() bool {
		return len(in.queue) > whole.Ahead && len(batches.Missing(whole.Parts(in.queue[whole.Ahead]))) == 0
	}))
}

func TestLargePartsAreNotReadAhead(t *testing.T) {
	t.Parallel()
	w, _ := writePhotos(t)
	in := &Inbox{layout: layout, forecast: whole}
	var err error
	in.queue, err = in.readHeads(t.Context(), w.Store, 0)
	must(t, err)
	size := in.queue[0].Parts(0, 1)[0].Bytes()
	if within, above := len(in.partsAhead(size)), len(in.partsAhead(size-1)); within == 0 || above > 0 {
		t.Errorf("it reads ahead %d parts within the limit, and %d above the limit", within, above)
	}
}

func TestHeadsAreReadWithABoundedAmountOfPrograms(t *testing.T) {
	t.Parallel()
	const count = 5
	w, x := newWriter(t), program.NewTensor(program.Float32.Of(1, 1))
	step := func(number uint64) string { return strings.Repeat(fmt.Sprint(number), bytesAhead/2) }
	block := batches.Header{End: count, HasTensors: true}.Encode()
	var hash batches.Hash
	for number := range uint64(count) {
		text := step(number)
		must(t, os.WriteFile(w.programPath(batches.HashOfProgram(text)), []byte(text), 0o600))
		var batch []byte
		batch, hash = batches.EncodeTensors(hash, batches.Label{Samples: 1, Program: text}, 1, x)
		block = append(block, batch...)
	}
	w.write(t, 0, block)
	if heads, err := (&Inbox{layout: layout}).readHeads(t.Context(), w.Store, 0); err != nil || len(heads) != 2 {
		t.Errorf("got %d heads and the error %v, want 2 heads", len(heads), err)
	}
	in := open(t, w.checkpoints)
	for number := range uint64(count) {
		if b, err := get(t.Context(), in, number, whole); err != nil || b.Program != step(number) {
			t.Errorf("batch %d lacks its program: %v", number, err)
		}
	}
}

func TestANodeWithoutItsClientAsksTheOthers(t *testing.T) {
	t.Parallel()
	w, _ := writePhotos(t)
	lost := func(context.Context, string) ([]byte, error) { return nil, errors.New("the connection is lost") }
	joined := open(t, t.TempDir())
	for _, peer := range []*Inbox{openHost(t, w.Answer), open(t, w.checkpoints)} {
		_, err := get(t.Context(), openHost(t, lost, lost, joined.Answer, peer.Answer), 3, whole)
		must(t, err)
	}
}

func TestAGuestIgnoresTheBlocksInItsOwnDirectory(t *testing.T) {
	t.Parallel()
	w, _ := writePhotos(t)
	old := newWriter(t)
	old.write(t, 0, []byte("corrupt"))
	guest := openWith(t, Config{Checkpoints: old.checkpoints, IsGuest: true}, w.Answer)
	_, err := get(t.Context(), guest, 0, whole)
	must(t, err)
	if answer, err := guest.Answer(t.Context(), askOutlines+"0"); err == nil {
		t.Errorf("the guest passes on %q", answer)
	}
}

func TestACorruptCopyIsCopiedAgain(t *testing.T) {
	t.Parallel()
	w, _ := writePhotos(t)
	for _, kind := range []string{askOutlines, askValues, askProgram} {
		var copies atomic.Int32
		in := openHost(t, func(ctx context.Context, request string) ([]byte, error) {
			answer, err := w.Answer(ctx, request)
			if strings.HasPrefix(request, kind) && copies.Add(1) == 1 {
				answer[len(answer)-10] ^= 1
			}
			return answer, err
		})
		if _, err := get(t.Context(), in, photoBatches-1, whole); err != nil || copies.Load() < 2 {
			t.Errorf("%s: got the error %v after %d copies", kind, err, copies.Load())
		}
	}
}

func TestACorruptFeedGivesAnErrorOnEachMachineOnceItIsNeeded(t *testing.T) {
	t.Parallel()
	truncate := func(size int64) func(string) error {
		return func(path string) error { return os.Truncate(path, size) }
	}
	edit := func(change func([]byte) []byte) func(string) error {
		return func(path string) error {
			data, err := os.ReadFile(path)
			return errors.Join(err, os.WriteFile(path, change(data), 0o600))
		}
	}
	const block = "000000000002.block"
	step := fmt.Sprintf("%x.program", batches.HashOfProgram(photoStep))
	for _, c := range []struct {
		file   string
		change func(path string) error
		want   string
	}{
		{step, os.Remove, "is missing"},
		{step, truncate(7), "does not match its hash"},
		{block, edit(func(data []byte) []byte { return append(data, 0xff) }), "follow its last batch"},
		{block, edit(func(data []byte) []byte { return append(data[:len(data)-1], 0xff) }), "batch 2 is invalid"},
		{block, truncate(1000), block + " is invalid: batch 2: it is truncated"},
		{block, truncate(0), "it is not a block"},
	} {
		w, _ := writePhotos(t)
		must(t, c.change(filepath.Join(w.dir, c.file)))
		host := openHost(t, w.Answer)
		for _, in := range []*Inbox{open(t, w.checkpoints), host, open(t, t.TempDir(), host.Answer)} {
			if _, err := get(t.Context(), in, 1, whole); c.file == block && err != nil {
				t.Errorf("an intact batch gives the error %v", err)
			}
			if _, err := get(t.Context(), in, 2, whole); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got the error %v, want %q", err, c.want)
			}
		}
	}
}

func TestANodeLearnsThatTheWriterHasDeletedABatch(t *testing.T) {
	t.Parallel()
	w, _ := writePhotos(t)
	in := openHost(t, w.Answer)
	b, err := get(t.Context(), in, 1, batches.Forecast{Units: 1})
	must(t, errors.Join(err, os.Remove(w.path(0)), os.Remove(w.path(1))))
	if err := in.Fetch(b.Parts(0, 1))(t.Context()); !errors.Is(err, batches.ErrDeleted) {
		t.Errorf("its parts give the error %v", err)
	}
	if _, err := get(t.Context(), in, 0, whole); !errors.Is(err, batches.ErrDeleted) {
		t.Errorf("its head gives the error %v", err)
	}
}

func TestLongPiecesAreSplitOverRequests(t *testing.T) {
	t.Parallel()
	w, block := newWriter(t), make([]byte, 2*mostValueBytes+1001)
	for i := range block {
		block[i] = byte(i / 1000)
	}
	w.write(t, 0, block)
	got := make([]byte, len(block))
	pieces := []piece{{0, 1000, got[1000:]}, {0, 0, nil}}
	for i := range 1000 {
		pieces = append(pieces, piece{0, int64(i), got[i : i+1]})
	}
	if err := Source(w.Answer).values(t.Context(), pieces); err != nil || !slices.Equal(got, block) {
		t.Errorf("the block has changed: %v", err)
	}
}

func TestInvalidRequestsAreRejected(t *testing.T) {
	t.Parallel()
	w, _ := writePhotos(t)
	for _, request := range []string{
		"ledger.bin", askOutlines + "../1", askProgram + "../ledger.bin",
		askValues + "0-0-4000000000", askValues + "0--1-4",
	} {
		if _, err := w.Answer(t.Context(), request); err == nil {
			t.Errorf("%s was answered", request)
		}
	}
}

func TestARelayAndItsNodeRejectThoseWhoHaveNotReadItsFile(t *testing.T) {
	t.Parallel()
	relay, err := NewRelay(t.Context(), func(context.Context, string) ([]byte, error) { return []byte("data"), nil })
	must(t, err)
	answer := httptest.NewRecorder()
	if relay.handler(nil)(answer, httptest.NewRequest(http.MethodGet, "/", nil)); answer.Code != http.StatusForbidden {
		t.Errorf("a request without a token gets the status %d", answer.Code)
	}

	checkpoints, ended := t.TempDir(), *relay
	ended.RelayToken = "that of a relay that had this port"
	must(t, ended.Offer(checkpoints))
	node := newRelayClient(checkpoints)
	defer node.client.CloseIdleConnections()
	if data, err := node.ask(t.Context(), ""); err == nil {
		t.Errorf("the node has accepted %q", data)
	}
}

// openRelay returns a relay to a client, and a node's end of that relay.
func openRelay(t *testing.T, client Source) (*Relay, *relayClient) {
	relay, err := NewRelay(t.Context(), client)
	must(t, err)
	checkpoints := t.TempDir()
	must(t, relay.Offer(checkpoints))
	node := newRelayClient(checkpoints)
	t.Cleanup(node.client.CloseIdleConnections)
	return relay, node
}

func TestARelayLimitsOnlyTheConnectionsWithoutAToken(t *testing.T) {
	t.Parallel()
	const allowed = 256 // by package gate
	asked, mayAnswer, answered := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	relay, node := openRelay(t, func(context.Context, string) ([]byte, error) {
		close(asked)
		<-mayAnswer
		return nil, nil
	})
	go func() {
		_, err := node.ask(t.Context(), "")
		answered <- err
	}()
	<-asked

	silent := make([]net.Conn, allowed+1)
	for i := range silent {
		var err error
		silent[i], err = net.Dial("tcp", fmt.Sprint("127.0.0.1:", relay.Port))
		must(t, err)
		defer silent[i].Close()
	}
	must(t, silent[0].SetReadDeadline(time.Now().Add(relayHeaderLimit/2)))
	if _, err := silent[0].Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the oldest silent connection is still open")
	}
	close(mayAnswer)
	must(t, <-answered)
}

func TestARequestToARelayEndsWithoutAnAnswer(t *testing.T) {
	t.Parallel()
	_, node := openRelay(t, func(ctx context.Context, _ string) ([]byte, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	})
	_, err := node.askWithin(t.Context(), "", 10*time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "no answer within 10ms") {
		t.Errorf("got the error %v", err)
	}
}
