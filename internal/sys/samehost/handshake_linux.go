package samehost

import (
	"errors"
	"fmt"
	"io"
	"net"

	"golang.org/x/sys/unix"
)

// The ends of a Unix socket first exchange greetings, starting with the client (the caller). A greeting has a flag for shared
// memory, and file descriptors with it:
//
//	caller   "dlnode", version, 0 or 1; with 1: its region, and one end of a socket pair to wake it
//	callee   "dlnode", version, 0 or 1; with 1, only after the caller's 1: its region
const (
	greeting        = "dlnode"
	greetingVersion = 2
	greetingBytes   = len(greeting) + 2
)

var (
	errDisabled = errors.New("not enabled")
	errDropped  = errors.New("the peer's file descriptors were not received: this process may have too many open files")
)

// ClientHandshake sets up shared memory with the server, if share is true. If m is nil, memoryErr is the reason. If err is not
// nil, the connection is unusable.
func ClientHandshake(c *net.UnixConn, share bool) (m *Memory, memoryErr, err error) {
	m, theirs, memoryErr := newCallerMemory(share)
	if memoryErr != nil {
		if err = writeGreeting(c, false); err == nil {
			_, _, err = readGreeting(c, 0)
		}
		return nil, memoryErr, err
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
		memoryErr = errors.New("shared memory is not available on the peer")
	default:
		memoryErr = errDropped
		if len(fds) > 0 {
			m.Other, memoryErr = mapRegion(fds[0])
		}
		err = writeGreeting(c, memoryErr == nil)
	}
	if memoryErr != nil || err != nil {
		m.unmap()
		return nil, memoryErr, err
	}
	return m, nil, nil
}

// newCallerMemory returns the caller's memory, still without the other end's region, and the files to send.
func newCallerMemory(share bool) (m *Memory, theirs []int, err error) {
	if !share {
		return nil, nil, errDisabled
	}
	r, err := newRegion()
	if err != nil {
		return nil, nil, err
	}
	m = &Memory{Own: r.b}
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err == nil {
		theirs = append(theirs, pair[1])
		m.waker, err = newWaker(pair[0])
	}
	theirs = append([]int{r.fd}, theirs...)
	if err != nil {
		closeFiles(theirs)
		m.unmap()
		return nil, nil, fmt.Errorf("socketpair: %w", err)
	}
	return m, theirs, nil
}

// ServerHandshake is the server's side of ClientHandshake.
func ServerHandshake(c *net.UnixConn, share bool) (m *Memory, memoryErr, err error) {
	yes, fds, err := readGreeting(c, 2)
	switch {
	case err != nil:
		return nil, nil, err
	case !yes:
		return nil, errors.New("shared memory is not available on the client"), writeGreeting(c, false)
	case len(fds) == 0:
		return nil, errDropped, writeGreeting(c, false)
	}
	m, own, memoryErr := newCalleeMemory(fds[0], fds[1], share)
	unix.Close(fds[0])
	if memoryErr != nil {
		return nil, memoryErr, writeGreeting(c, false)
	}
	err = writeGreeting(c, true, own)
	unix.Close(own)
	if err == nil {
		memoryErr, err = readAccepted(c)
	}
	if memoryErr != nil || err != nil {
		m.unmap()
		return nil, memoryErr, err
	}
	return m, nil, nil
}

// newCalleeMemory returns the callee's memory, and the file of its region. It takes over wakerFile.
func newCalleeMemory(other, wakerFile int, share bool) (*Memory, int, error) {
	b, err := newWaker(wakerFile)
	if err != nil {
		return nil, 0, err
	}
	m := &Memory{waker: b}
	if !share {
		m.unmap()
		return nil, 0, errDisabled
	}
	var r region
	if m.Other, err = mapRegion(other); err == nil {
		r, err = newRegion()
	}
	if err != nil {
		m.unmap()
		return nil, 0, err
	}
	m.Own = r.b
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
		err = fmt.Errorf("rpc: the handshake has %d file descriptors, expected %d", len(fds), files)
	}
	if err != nil || len(fds) < files {
		closeFiles(fds)
		fds = nil
	}
	return yes, fds, err
}

// readAccepted reads the caller's last greeting, which says whether it has mapped the callee's region.
func readAccepted(c *net.UnixConn) (memoryErr, err error) {
	yes, fds, err := readRawGreeting(c)
	closeFiles(fds)
	if !yes {
		memoryErr = errors.New("the caller could not map the memory")
	}
	return memoryErr, err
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
		return false, fds, fmt.Errorf("rpc: unexpected handshake message %q", b)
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
