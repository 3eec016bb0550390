package samehost

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// socketPair returns the ends of a unix connection.
func socketPair(t testing.TB) (a, b *net.UnixConn) {
	t.Helper()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	var ends [2]*net.UnixConn
	for i, fd := range fds {
		f := os.NewFile(uintptr(fd), "")
		c, err := net.FileConn(f)
		f.Close()
		if err != nil {
			t.Fatal(err)
		}
		ends[i] = c.(*net.UnixConn)
		t.Cleanup(func() { c.Close() })
	}
	return ends[0], ends[1]
}

// greeted is the result of exchanging greetings.
type greeted struct {
	m        *Memory
	why, err error
}

// greetings makes two ends exchange greetings.
func greetings(t testing.TB, callerShares, calledShares bool) (caller, called greeted) {
	t.Helper()
	a, b := socketPair(t)
	done := make(chan greeted)
	go func() {
		m, why, err := ServerHandshake(b, calledShares)
		done <- greeted{m, why, err}
	}()
	caller.m, caller.why, caller.err = ClientHandshake(a, callerShares)
	called = wait(t, "the answer", done)
	for _, g := range []greeted{caller, called} {
		if g.m != nil {
			g.m.Claim()
			t.Cleanup(g.m.Free)
		}
	}
	return caller, called
}

// ends returns both ends of shared memory.
func ends(t testing.TB) (a, b *Memory) {
	t.Helper()
	x, y := greetings(t, true, true)
	if x.m == nil || y.m == nil {
		t.Fatalf("nothing is shared: %+v, %+v", x, y)
	}
	return x.m, y.m
}

func TestMemoryIsSharedIfBothEndsAgree(t *testing.T) {
	for _, c := range []struct{ caller, called bool }{{true, true}, {true, false}, {false, true}, {false, false}} {
		x, y := greetings(t, c.caller, c.called)
		both := c.caller && c.called
		for i, g := range []greeted{x, y} {
			if g.err != nil || (g.m != nil) != both || (g.why == nil) != both {
				t.Errorf("%+v: end %d has %+v", c, i, g)
			}
		}
	}
}

// Many kernels interrupt fallocate for any signal.
func TestSignalsDoNotPreventSharedMemory(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	thread, stop := unix.Gettid(), new(atomic.Bool)
	var signals sync.WaitGroup
	signals.Go(func() {
		for !stop.Load() {
			_ = unix.Tgkill(unix.Getpid(), thread, unix.SIGURG) // which the Go runtime also uses for preemption
		}
	})
	defer signals.Wait()
	defer stop.Store(true)
	for range 200 {
		r, err := newRegion()
		if err != nil {
			t.Fatal(err)
		}
		r.close()
	}
}

func TestPayloadsPassThroughSharedMemory(t *testing.T) {
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	draw := rand.New(rand.NewPCG(seed, 0))
	a, b := ends(t)
	sizes := make([]int, 2000)
	for i := range sizes {
		if sizes[i] = 1 + draw.IntN(1<<draw.IntN(20)); i%50 == 0 {
			sizes[i] = MaxPayload
		}
	}
	payload := func(i int) []byte {
		p := make([]byte, sizes[i])
		for k := range min(len(p), 64) {
			p[k], p[len(p)-1-k] = byte(i+k), byte(i^k)
		}
		return p
	}
	places := make(chan [RefBytes]byte, len(sizes)) // only the memory limits the sender
	failed := make(chan error, 1)
	go func() {
		defer close(places)
		for i := range sizes {
			place, ok, err := a.Put(payload(i))
			if !ok {
				failed <- fmt.Errorf("payload %d: %v, %w", i, ok, err)
				return
			}
			places <- place
		}
	}()
	got := 0
	for place := range places {
		p, err := b.Get(place[:])
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(p, payload(got)) {
			t.Fatalf("payload %d is corrupt", got)
		}
		b.Release()
		got++
	}
	if got < len(sizes) {
		t.Fatal(<-failed)
	}
}

func TestSumsTakeHalfOfTheBytesIfThatLosesNothing(t *testing.T) {
	a, b := ends(t)
	for _, c := range []struct {
		kind  allreduce.Kind
		value float64
		want  allreduce.Encoding
	}{
		{allreduce.Reduce, 3 << 40, allreduce.Short},
		{allreduce.Reduce, 1<<40 + 1, allreduce.Shared},
		{allreduce.Share, -5, allreduce.Short},
		{allreduce.Gather, 0, allreduce.Shared},
	} {
		payload := slices.Clone(make([]byte, 8<<10)) // in the heap, where float64 may lie
		binary.LittleEndian.PutUint64(payload[len(payload)-8:], math.Float64bits(c.value))
		short, place, ok, err := a.PutShort(payload, allreduce.Frame{Kind: c.kind, Payload: payload}.Shorten)
		if !ok {
			t.Fatal(err)
		}
		got, err := b.Get(place[:])
		if err != nil {
			t.Fatal(err)
		}
		want := payload
		if c.want == allreduce.Short {
			want = make([]byte, len(payload)/2)
			binary.LittleEndian.PutUint32(want[len(want)-4:], math.Float32bits(float32(c.value)))
		}
		if short != (c.want == allreduce.Short) || !bytes.Equal(got, want) {
			t.Errorf("%v with %v: %d bytes (short: %t), want %d", c.kind, c.value, len(got), short, len(want))
		}
		b.Release()
	}
}

func TestInvalidReferencesAreRejected(t *testing.T) {
	a, b := ends(t)
	place, _, err := a.Put(make([]byte, 1000))
	if err != nil {
		t.Fatal(err)
	}
	other := func(at, n uint64) []byte {
		return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, at), n)
	}
	for want, p := range map[string][]byte{
		"has 15 bytes": place[:15],
		"has 0 bytes":  nil,
		"invalid payload size in shared memory: 0 bytes":             other(0, 0),
		"invalid payload size in shared memory: 524289 bytes":        other(0, MaxPayload+1),
		"invalid payload size in shared memory: 18446744073709551":   other(0, 1<<64-1),
		"invalid payload offset in shared memory: 64,":               other(64, 1000),
		"invalid payload offset in shared memory: 18446744073709551": other(1<<64-64, 1000),
		"invalid payload offset in shared memory: 1048576,":          other(ringBytes, 1000),
	} {
		if _, err := b.Get(p); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%x: %v, want %q", p, err, want)
		}
	}
	if _, err := b.Get(place[:]); err != nil {
		t.Error(err)
	}
	b.Release()
	if _, err := b.Get(place[:]); err == nil {
		t.Error("read twice")
	}
}

func FuzzPlace(f *testing.F) {
	f.Add([]byte{}, uint64(0))
	f.Add(make([]byte, RefBytes), uint64(0))
	f.Add(binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, 1<<20), 1<<19), uint64(1<<20-64))
	fuzz.Run(f, func(t *testing.T, place []byte, taken uint64) {
		m := &Memory{Other: make([]byte, regionBytes), read: taken &^ (align - 1)}
		if p, err := m.Get(place); err == nil && (len(p) == 0 || len(p) > MaxPayload || m.nextRead-m.read > 2*ringBytes) {
			t.Fatalf("%x gives %d bytes up to %d, after %d", place, len(p), m.nextRead, m.read)
		}
	})
}

func TestAnImpossibleReadCountIsRejected(t *testing.T) {
	for _, read := range []uint64{0, MaxPayload - 1, 3*MaxPayload + 1, 1 << 63, 1<<64 - 1} {
		a, b := ends(t)
		half := make([]byte, MaxPayload)
		for range 2 {
			if _, ok, err := a.Put(half); !ok {
				t.Fatal(err)
			}
		}
		word(b.Own, readOffset).Store(MaxPayload)
		if _, ok, err := a.Put(half); !ok {
			t.Fatal(err)
		}
		word(b.Own, readOffset).Store(read)
		if _, ok, err := a.Put(half); ok || err == nil || !strings.Contains(err.Error(), fmt.Sprint(read)) {
			t.Errorf("%d bytes read of %d: %v, %v", read, a.sent, ok, err)
		}
	}
}

func TestAWaitForRoomCanBeInterrupted(t *testing.T) {
	file := func(t *testing.T) int {
		fd, err := unix.Open("/dev/zero", unix.O_RDWR|unix.O_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		return fd
	}
	socket := func(t *testing.T) int {
		pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { unix.Close(pair[1]) })
		return pair[0]
	}
	interrupt := func(a, _ *Memory) { a.waker.interrupt() }
	for name, c := range map[string]struct {
		sent func(t *testing.T) int // for a bell, by an end that has it block; nil for a good one
		end  func(a, b *Memory)
	}{
		"interrupted":           {nil, interrupt},
		"gone":                  {nil, func(_, b *Memory) { b.Free() }},
		"no bell":               {file, func(_, _ *Memory) {}},
		"interrupted, blocking": {socket, interrupt},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := ends(t)
			if c.sent != nil {
				a.waker.f.Close()
				fd := c.sent(t)
				var err error
				if a.waker, err = newWaker(fd); err != nil {
					t.Fatal(err)
				}
				if err := unix.SetNonblock(fd, false); err != nil {
					t.Fatal(err)
				}
			}
			for range 2 {
				if _, ok, err := a.Put(make([]byte, MaxPayload)); !ok {
					t.Fatal(err)
				}
			}
			ended := make(chan bool)
			go func() {
				_, ok, _ := a.Put(make([]byte, 1))
				ended <- ok
			}()
			eventually(t, "it waits", func() bool { return word(a.Own, wantedOffset).Load() > 0 })
			c.end(a, b)
			if wait(t, "the end of the wait", ended) {
				t.Error("there was no room")
			}
		})
	}
}

// A peer's file is checked before it is mapped: a file that shrinks would crash the process that reads it.
func TestOnlySealedMemoryIsMapped(t *testing.T) {
	file := func(size int64, seals int) int {
		fd, err := unix.MemfdCreate("test", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
		if err != nil {
			t.Skip(err)
		}
		t.Cleanup(func() { unix.Close(fd) })
		if err := unix.Ftruncate(fd, size); err != nil {
			t.Fatal(err)
		}
		if size > 0 && size < 1<<30 {
			if err := unix.Fallocate(fd, 0, 0, size); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, seals); err != nil {
			t.Fatal(err)
		}
		return fd
	}
	hollow, err := unix.MemfdCreate("test", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		t.Skip(err)
	}
	defer unix.Close(hollow)
	if err := unix.Ftruncate(hollow, regionBytes); err != nil {
		t.Fatal(err)
	}
	if _, err := unix.FcntlInt(uintptr(hollow), unix.F_ADD_SEALS, seals); err != nil {
		t.Fatal(err)
	}
	disk, err := os.Create(t.TempDir() + "/file")
	if err != nil {
		t.Fatal(err)
	}
	defer disk.Close()
	if err := disk.Truncate(regionBytes); err != nil {
		t.Fatal(err)
	}
	for name, fd := range map[string]int{
		"not sealed":        file(regionBytes, 0),
		"may shrink":        file(regionBytes, seals&^unix.F_SEAL_SHRINK),
		"may grow":          file(regionBytes, seals&^unix.F_SEAL_GROW),
		"may lose pages":    file(regionBytes, seals&^unix.F_SEAL_FUTURE_WRITE),
		"short":             file(regionBytes-4096, seals),
		"long":              file(regionBytes+4096, seals),
		"empty":             file(0, seals),
		"without its pages": hollow,
		"on disk":           int(disk.Fd()),
		"no file":           -1,
	} {
		if b, err := mapRegion(fd); err == nil {
			unmap(b)
			t.Errorf("mapped what is %s", name)
		}
	}
	good := file(regionBytes, seals)
	b, err := mapRegion(good)
	if err != nil {
		t.Fatal(err)
	}
	unmap(b)
	if b, err := unix.Mmap(good, 0, regionBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err == nil {
		unmap(b)
		t.Error("a peer could write to it")
	}
}

func TestFilesOfARejectedGreetingAreClosed(t *testing.T) {
	before := openFiles(t)
	for name, send := range map[string]func(c *net.UnixConn){
		"gRPC":           func(c *net.UnixConn) { _, _ = c.Write([]byte("PRI * HTTP/2.0\r\n")) },
		"silence":        func(c *net.UnixConn) { c.Close() },
		"half":           func(c *net.UnixConn) { _, _ = c.Write([]byte("dlno")); c.Close() },
		"version":        func(c *net.UnixConn) { _, _ = c.Write([]byte("dlnode\x00\x00")) },
		"files for none": func(c *net.UnixConn) { _ = writeGreeting(c, false, 0) },
		"many files":     func(c *net.UnixConn) { _ = writeGreeting(c, true, 0, 1, 2, 0, 1, 2, 0, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			a, b := socketPair(t)
			go send(a)
			m, _, err := ServerHandshake(b, true)
			if m != nil || err == nil {
				t.Fatalf("%v, %v", m, err)
			}
			a.Close()
			b.Close()
		})
	}
	if after := openFiles(t); after > before {
		t.Errorf("%d files are open, %d before", after, before)
	}
}

// The system drops files if the process has too many open ones. The socket still works then.
func TestWithoutFilesNoMemoryIsShared(t *testing.T) {
	before := openFiles(t)
	memoryErr := func(g greeted) {
		if g.m != nil || g.why == nil || g.err != nil {
			t.Errorf("%+v", g)
		}
	}
	for files := range 2 { // of the caller
		a, b := socketPair(t)
		if err := writeGreeting(a, true, []int{0, 1}[:files]...); err != nil {
			t.Fatal(err)
		}
		m, why, err := ServerHandshake(b, true)
		memoryErr(greeted{m, why, err})
		if yes, _, err := readGreeting(a, 0); yes || err != nil {
			t.Errorf("the answer to a caller with %d files is %v, %v", files, yes, err)
		}
		a.Close()
		b.Close()
	}
	a, b := socketPair(t)
	if err := writeGreeting(b, true); err != nil { // whatever the caller sends
		t.Fatal(err)
	}
	m, why, err := ClientHandshake(a, true)
	memoryErr(greeted{m, why, err})
	if yes, fds, err := readGreeting(b, 2); !yes || err != nil {
		t.Errorf("the caller sent %v, %v", yes, err)
	} else {
		closeFiles(fds)
	}
	if why, err := readAccepted(b); why == nil || err != nil {
		t.Errorf("a caller without the other end's memory says that it is mapped: %v, %v", why, err)
	}
	a.Close()
	b.Close()
	if after := openFiles(t); after > before {
		t.Errorf("%d files are open, %d before", after, before)
	}
}

// openFiles returns the number of open files of this process.
func openFiles(t testing.TB) int {
	t.Helper()
	all, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Skip(err)
	}
	return len(all)
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for start := time.Now(); !ok(); time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Minute {
			t.Fatalf("not within a minute: %s", what)
		}
	}
}

func wait[T any](t testing.TB, what string, c <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-c:
	case <-time.After(time.Minute):
		t.Fatalf("not within a minute: %s", what)
	}
	return v
}
