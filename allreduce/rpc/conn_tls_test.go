package rpc

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dlnode/dlnode/allreduce"
)

// countingConn counts reads and writes of a connection, and can make writes fail or block.
type countingConn struct {
	net.Conn
	reads  atomic.Int64
	mu     sync.Mutex
	writes int
	fails  error
	on     atomic.Bool // a write is in progress

	deadlines atomic.Int64 // calls of SetWriteDeadline, which TLS makes before it sends a closing alert
}

func (w *countingConn) SetWriteDeadline(at time.Time) error {
	w.deadlines.Add(1)
	return w.Conn.SetWriteDeadline(at)
}

func (w *countingConn) Read(b []byte) (int, error) {
	w.reads.Add(1)
	return w.Conn.Read(b)
}

func (w *countingConn) Write(b []byte) (int, error) {
	w.mu.Lock()
	w.writes++
	err := w.fails
	w.mu.Unlock()
	if err != nil {
		return 0, err
	}
	w.on.Store(true)
	defer w.on.Store(false)
	return w.Conn.Write(b)
}

// hangs returns when a write is in progress.
func (w *countingConn) hangs(t *testing.T) {
	t.Helper()
	eventually(t, "a write", w.on.Load)
}

// tlsPair returns both ends of a TLS connection, and the socket that the first one writes to.
func tlsPair(t *testing.T) (a, b net.Conn, under *countingConn) {
	t.Helper()
	x, y := net.Pipe()
	under = &countingConn{Conn: x}
	config := selfSigned(t)
	served := make(chan error, 1)
	go func() {
		var err error
		b, _, err = newTLSCredentials(config).ServerHandshake(y)
		served <- err
	}()
	a, _, err := newTLSCredentials(config).ClientHandshake(t.Context(), "127.0.0.1:1", under)
	if err = errors.Join(err, <-served); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { x.Close(); y.Close() })
	return a, b, under
}

func TestRecordsOfOneWriteAreSentTogether(t *testing.T) {
	a, b, under := tlsPair(t)
	sent := make([]byte, wireBuffer)
	for i := range sent {
		sent[i] = byte(i * 7 >> 3)
	}
	for n, want := range map[int]int{1: 1, 16 << 10: 1, wireBuffer: 1, 2*wireBuffer + 5: 2, 3 * wireBuffer: 3} {
		sent := append(append(bytes.Clone(sent), sent...), sent...)[:n]
		under.mu.Lock()
		before := under.writes
		under.mu.Unlock()
		done := make(chan error, 1)
		go func() {
			k, err := a.Write(sent)
			if err == nil && k != n {
				err = io.ErrShortWrite
			}
			done <- err
		}()
		got := make([]byte, n)
		if _, err := io.ReadFull(b, got); err != nil {
			t.Fatal(err)
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, sent) {
			t.Fatalf("%d bytes came as others", n)
		}
		under.mu.Lock()
		if writes := under.writes - before; writes != want {
			t.Errorf("%d bytes took %d writes, want %d", n, writes, want)
		}
		under.mu.Unlock()
	}
}

func TestRecordsThatHaveArrivedAreReadTogether(t *testing.T) {
	a, b, under := tlsPair(t)
	const n, writes = wireBuffer, 20
	sent := make([]byte, n)
	for i := range sent {
		sent[i] = byte(i * 7 >> 3)
	}
	done := make(chan error, 1)
	go func() {
		for range writes {
			if _, err := b.Write(sent); err != nil {
				done <- err
				return
			}
		}
		done <- nil
	}()
	before, got := under.reads.Load(), make([]byte, n)
	for range writes {
		if _, err := io.ReadFull(a, got); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, sent) {
			t.Fatal("other bytes came")
		}
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	// A pipe returns what is left of one write; each has a little more than n bytes.
	if reads, most := under.reads.Load()-before, int64(writes*(n/readAhead+1)+8); reads > most {
		t.Errorf("%d reads of the socket, want at most %d", reads, most)
	}
}

func TestATLSConnectionReportsErrorsOfItsSocket(t *testing.T) {
	a, _, under := tlsPair(t)
	broken := errors.New("broken")
	under.mu.Lock()
	before := under.writes
	under.fails = broken
	under.mu.Unlock()
	for range 2 {
		if _, err := a.Write(make([]byte, 100)); !errors.Is(err, broken) {
			t.Errorf("a write to a socket that fails: %v", err)
		}
	}
	a.Close() // returns the socket's error, since it can't send an alert
	if n := under.writes - before; n != 1 {
		t.Errorf("%d writes to a socket that fails, want 1", n)
	}
}

func TestAClosedTLSConnectionWritesNothing(t *testing.T) {
	a, b, under := tlsPair(t)
	end := make(chan error, 1)
	go func() {
		_, err := b.Read(make([]byte, 1))
		end <- err
	}()
	if err := a.Close(); err != nil {
		t.Errorf("closing: %v", err)
	}
	if err := <-end; err != io.EOF {
		t.Errorf("the other end reads %v, want the end of the stream", err)
	}
	before := under.writes
	if _, err := a.Write([]byte{1}); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a write after the end: %v", err)
	}
	if under.writes != before {
		t.Error("something is written after the end")
	}
}

// Writing may be blocked in TLS or in sending the buffer.
func TestABlockedTLSConnectionIsClosedAtOnce(t *testing.T) {
	for _, size := range []int{100, wireBuffer, 3 * wireBuffer} {
		a, _, under := tlsPair(t)
		done := make(chan error, 1)
		go func() {
			_, err := a.Write(make([]byte, size)) // the other end does not read
			done <- err
		}()
		under.hangs(t)
		before := under.deadlines.Load()
		if err := a.Close(); err != nil {
			t.Errorf("closing: %v", err)
		}
		if under.deadlines.Load() != before {
			t.Errorf("%d bytes: Close has tried to send an alert", size)
		}
		if err := <-done; err == nil {
			t.Errorf("%d bytes were written, though the other end does not read", size)
		}
	}
}

// Within a machine, packing pays if it is faster than encryption.
func TestTLSWithinAMachinePacks(t *testing.T) {
	if s := encryptionSpeed(); s < 1e6 || s > 1e12 {
		t.Errorf("this machine encrypts and decrypts %.0f bytes a second", s)
	}
	for _, c := range []struct {
		tls   *tls.Config
		speed float64 // of packing, in encryption speeds
		want  bool
	}{{nil, 100, false}, {&tls.Config{}, 100, true}, {&tls.Config{}, 1, false}} {
		g, l := &Group{}, &link{local: true}
		g.cfg.TLS = c.tls
		k := g.packerFor(allreduce.Frame{Kind: allreduce.Reduce})
		k.frames, k.ratio, k.speed = 1, 0.5, c.speed*encryptionSpeed()
		if got := packs(g, l, k); got != c.want {
			t.Errorf("TLS %v, packing %g times as fast as encryption: packed %v, want %v", c.tls != nil, c.speed, got, c.want)
		}
	}
}
