package rpc

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// The ends of a unix socket exchange greetings before anything else, the caller first. A greeting has a flag for shared
// memory, and file descriptors with it:
//
//	caller   "dlnode", version, 0 or 1; with 1: its region, and one end of a socket pair to wake it
//	callee   "dlnode", version, 0 or 1; with 1, only after the caller's 1: its region
//
// A region is a memfd that can't shrink, grow or be mapped for writing by other processes, with all of its pages allocated.
// So its owner can't crash a process that reads it.
const (
	greeting        = "dlnode"
	greetingVersion = 2
	greetingBytes   = len(greeting) + 2

	seals = unix.F_SEAL_SEAL | unix.F_SEAL_SHRINK | unix.F_SEAL_GROW | unix.F_SEAL_FUTURE_WRITE
)

// region is memory that this process writes, with the file for the other process.
type region struct {
	b  []byte
	fd int
}

// newRegion allocates a region. The error says which system call failed.
func newRegion() (r region, err error) {
	const flags = unix.MFD_CLOEXEC | unix.MFD_ALLOW_SEALING
	r.fd, err = unix.MemfdCreate("dlnode", flags|unix.MFD_NOEXEC_SEAL)
	if errors.Is(err, unix.EINVAL) { // Linux before 6.3
		r.fd, err = unix.MemfdCreate("dlnode", flags)
	}
	if err != nil {
		return r, fmt.Errorf("memfd_create: %w", err)
	}
	defer func() {
		if err != nil {
			r.close()
		}
	}()
	if err := unix.Ftruncate(r.fd, regionBytes); err != nil {
		return r, fmt.Errorf("ftruncate: %w", err)
	}
	for err = unix.EINTR; errors.Is(err, unix.EINTR); { // signals interrupt it, also those of the Go runtime
		err = unix.Fallocate(r.fd, 0, 0, regionBytes)
	}
	if err != nil {
		return r, fmt.Errorf("fallocate: %w", err)
	}
	if r.b, err = unix.Mmap(r.fd, 0, regionBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return r, fmt.Errorf("mmap: %w", err)
	}
	if _, err := unix.FcntlInt(uintptr(r.fd), unix.F_ADD_SEALS, seals); err != nil {
		return r, fmt.Errorf("sealing: %w", err)
	}
	return r, nil
}

// close unmaps the region and closes its file.
func (r region) close() {
	if r.b != nil {
		unmap(r.b)
	}
	unix.Close(r.fd)
}

// unmap unmaps memory of Mmap, which can't fail.
func unmap(b []byte) {
	if err := unix.Munmap(b); err != nil {
		panic("rpc: munmap: " + err.Error())
	}
}

// mapRegion maps the region of a peer, after checking that it is one.
func mapRegion(fd int) ([]byte, error) {
	got, err := unix.FcntlInt(uintptr(fd), unix.F_GET_SEALS, 0)
	if err != nil {
		return nil, fmt.Errorf("not a shared memory file: %w", err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return nil, fmt.Errorf("fstat: %w", err)
	}
	if got&seals != seals || st.Size != regionBytes || st.Blocks*512 < regionBytes {
		return nil, fmt.Errorf("shared memory of %d bytes in %d blocks with seals %#x, %d bytes with %#x expected", st.Size, st.Blocks, got, regionBytes, seals)
	}
	b, err := unix.Mmap(fd, 0, regionBytes, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("mmap: %w", err)
	}
	return b, nil
}

// waker is one end of a socket pair between the two processes; a byte wakes the other end. The callee must not rely on its
// file being a socket, since the caller has sent it.
type waker struct{ f *os.File }

// newWaker returns a waker that owns the file.
func newWaker(fd int) (waker, error) {
	if err := unix.SetNonblock(fd, true); err != nil { // NewFile then registers it with the runtime's poller
		unix.Close(fd)
		return waker{}, err
	}
	return waker{os.NewFile(uintptr(fd), "bell")}, nil
}

// wait returns when the other end calls wake. It returns false if that end is gone, or after interrupt.
func (b waker) wait() bool {
	raw, err := b.f.SyscallConn()
	if err != nil {
		return false
	}
	var rings [64]byte
	n, failed := 0, error(nil)
	err = raw.Read(func(fd uintptr) bool { // waits in the poller, whatever the file is
		n, _, failed = unix.Recvfrom(int(fd), rings[:], unix.MSG_DONTWAIT)
		return !errors.Is(failed, unix.EAGAIN)
	})
	return err == nil && failed == nil && n > 0
}

// wake wakes the other end. It ignores errors: the other end is gone, or has not read the last bytes yet.
func (b waker) wake() {
	if raw, err := b.f.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Sendto(int(fd), []byte{1}, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL, nil) })
	}
}

// interrupt ends the current wait and all later ones.
func (b waker) interrupt() { _ = b.f.SetReadDeadline(time.Unix(1, 0)) }

// yieldCPU lets another thread run that waits for this CPU.
func yieldCPU() { _, _, _ = unix.Syscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }

// unmap releases everything that a memory has.
func (m *memory) unmap() {
	for _, b := range [...][]byte{m.own, m.other} {
		if b != nil {
			unmap(b)
		}
	}
	if m.waker.f != nil {
		m.waker.f.Close()
	}
}

var (
	errNotWanted = errors.New("not enabled")
	errDropped   = errors.New("its files did not arrive: this process may have too many open files")
)

// shareAsCaller exchanges greetings with the node that this one has called. noMemory says why there is no shared memory; after
// an err the connection is unusable.
func shareAsCaller(c *net.UnixConn, share bool) (m *memory, noMemory, err error) {
	m, theirs, noMemory := newCallerMemory(share)
	if noMemory != nil {
		if err = writeGreeting(c, false); err == nil {
			_, _, err = readGreeting(c, 0)
		}
		return nil, noMemory, err
	}
	err = writeGreeting(c, true, theirs...)
	closeFiles(theirs)
	var fds []int
	var yes bool
	if err == nil {
		yes, fds, err = readGreeting(c, 1)
	}
	defer closeFiles(fds)
	switch {
	case err != nil:
	case !yes:
		noMemory = errors.New("the other end has no shared memory")
	default:
		if noMemory = errDropped; len(fds) > 0 {
			m.other, noMemory = mapRegion(fds[0])
		}
		err = writeGreeting(c, noMemory == nil)
	}
	if noMemory != nil || err != nil {
		m.unmap()
		return nil, noMemory, err
	}
	return m, nil, nil
}

// newCallerMemory returns the caller's memory, still without the other end's region, and the files to send.
func newCallerMemory(share bool) (m *memory, theirs []int, err error) {
	if !share {
		return nil, nil, errNotWanted
	}
	r, err := newRegion()
	if err != nil {
		return nil, nil, err
	}
	m = &memory{own: r.b}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		theirs = append(theirs, pair[1])
		m.waker, err = newWaker(pair[0])
	}
	theirs = append([]int{r.fd}, theirs...)
	if err != nil {
		closeFiles(theirs)
		m.unmap()
		return nil, nil, fmt.Errorf("a pair of sockets: %w", err)
	}
	return m, theirs, nil
}

// shareAsCallee exchanges greetings with a caller; see shareAsCaller.
func shareAsCallee(c *net.UnixConn, share bool) (m *memory, noMemory, err error) {
	yes, fds, err := readGreeting(c, 2)
	switch {
	case err != nil:
		return nil, nil, err
	case !yes:
		return nil, errors.New("the caller has no shared memory"), writeGreeting(c, false)
	case len(fds) == 0:
		return nil, errDropped, writeGreeting(c, false)
	}
	m, own, noMemory := newCalleeMemory(fds[0], fds[1], share)
	unix.Close(fds[0])
	if noMemory != nil {
		return nil, noMemory, writeGreeting(c, false)
	}
	err = writeGreeting(c, true, own)
	unix.Close(own)
	if err == nil {
		noMemory, err = readAccepted(c)
	}
	if noMemory != nil || err != nil {
		m.unmap()
		return nil, noMemory, err
	}
	return m, nil, nil
}

// newCalleeMemory returns the callee's memory, and the file of its region. It takes over wakerFile.
func newCalleeMemory(other, wakerFile int, share bool) (*memory, int, error) {
	b, err := newWaker(wakerFile)
	if err != nil {
		return nil, 0, err
	}
	m := &memory{waker: b}
	if !share {
		m.unmap()
		return nil, 0, errNotWanted
	}
	var r region
	if m.other, err = mapRegion(other); err == nil {
		r, err = newRegion()
	}
	if err != nil {
		m.unmap()
		return nil, 0, err
	}
	m.own = r.b
	return m, r.fd, nil
}

// writeGreeting sends a greeting.
func writeGreeting(c *net.UnixConn, yes bool, fds ...int) error {
	b := append([]byte(greeting), greetingVersion, 0)
	if yes {
		b[greetingBytes-1] = 1
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	_, _, err := c.WriteMsgUnix(b, rights, nil)
	return err
}

// readGreeting reads a greeting with its files: the expected number of them, or none if the system has dropped some because
// this process has too many open files.
func readGreeting(c *net.UnixConn, files int) (yes bool, fds []int, err error) {
	yes, fds, err = readRawGreeting(c)
	if err == nil && (len(fds) > files || !yes && len(fds) > 0) {
		err = fmt.Errorf("rpc: a greeting with %d files, %d expected", len(fds), files)
	}
	if err != nil || len(fds) < files {
		closeFiles(fds)
		fds = nil
	}
	return yes, fds, err
}

// readAccepted reads the caller's last greeting, which says whether it has mapped the callee's region.
func readAccepted(c *net.UnixConn) (noMemory, err error) {
	yes, fds, err := readRawGreeting(c)
	closeFiles(fds)
	if !yes {
		noMemory = errors.New("the caller could not map the memory")
	}
	return noMemory, err
}

func readRawGreeting(c *net.UnixConn) (yes bool, fds []int, err error) {
	b := make([]byte, greetingBytes)
	rights := make([]byte, unix.CmsgSpace(4*4))
	for at := 0; at < len(b); {
		n, nr, _, _, err := c.ReadMsgUnix(b[at:], rights)
		more, e := filesOf(rights[:nr])
		fds = append(fds, more...)
		if err == nil {
			err = e
		}
		if err == nil && n == 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return false, fds, err
		}
		at += n
	}
	if string(b[:len(greeting)]) != greeting || b[len(greeting)] != greetingVersion || b[greetingBytes-1] > 1 {
		return false, fds, fmt.Errorf("rpc: unexpected greeting %q", b)
	}
	return b[greetingBytes-1] == 1, fds, nil
}

// filesOf returns the files in control messages.
func filesOf(b []byte) (fds []int, err error) {
	messages, err := unix.ParseSocketControlMessage(b)
	if err != nil {
		return nil, err
	}
	for i := range messages {
		some, err := unix.ParseUnixRights(&messages[i])
		if err != nil {
			return fds, err
		}
		fds = append(fds, some...)
	}
	return fds, nil
}

func closeFiles(fds []int) {
	for _, fd := range fds {
		unix.Close(fd)
	}
}
