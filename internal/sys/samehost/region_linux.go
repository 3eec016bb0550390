package samehost

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// seals make a region a memfd that cannot shrink, grow or be mapped for writing by other processes. All of its pages are also
// allocated in advance, so its owner cannot crash a process that reads it.
const seals = unix.F_SEAL_SEAL | unix.F_SEAL_SHRINK | unix.F_SEAL_GROW | unix.F_SEAL_FUTURE_WRITE

// region is memory that this process writes, with the file descriptor to send to the other process.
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
		return nil, fmt.Errorf("shared memory has %d bytes in %d blocks with seals %#x, expected %d bytes with %#x", st.Size, st.Blocks, got, regionBytes, seals)
	}
	b, err := unix.Mmap(fd, 0, regionBytes, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("mmap: %w", err)
	}
	return b, nil
}

// waker is one end of a socket pair between the two processes; a byte wakes the other end. The server must not assume that its
// file is a socket, since the client sent it.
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

// Yield lets another thread run that waits for this CPU.
func Yield() { _, _, _ = unix.Syscall(unix.SYS_SCHED_YIELD, 0, 0, 0) }

// unmap releases the regions and the waker.
func (m *Memory) unmap() {
	for _, b := range [...][]byte{m.Own, m.Other} {
		if b != nil {
			unmap(b)
		}
	}
	if m.waker.f != nil {
		m.waker.f.Close()
	}
}
