//go:build unix

package rig

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// BlockOutput stops reading the standard output and error of a process, and fills both pipes, so that its next write blocks. It needs
// Command.Blockable, and the /proc of Linux. Done is not closed before UnblockOutput or Close.
func (p *Process) BlockOutput() (err error) {
	for _, v := range p.pipes {
		err = errors.Join(err, v.shut())
	}
	return err
}

// UnblockOutput ends BlockOutput. Nothing that the process has written is lost.
func (p *Process) UnblockOutput() {
	for _, v := range p.pipes {
		if v.isShut.Swap(false) {
			v.turn.Unlock()
		}
	}
}

// valve reads text from a pipe, unless it is shut.
type valve struct {
	pipe   *os.File
	turn   sync.Mutex // held during a read, and while the valve is shut
	isShut atomic.Bool
}

// Read omits the zero bytes with which shut has filled the pipe.
func (v *valve) Read(b []byte) (n int, err error) {
	for n == 0 && (err == nil || errors.Is(err, os.ErrDeadlineExceeded)) {
		v.turn.Lock()
		n, err = v.pipe.Read(b)
		v.turn.Unlock()
		n = len(slices.DeleteFunc(b[:n], func(c byte) bool { return c == 0 }))
	}
	return n, err
}

func (v *valve) shut() error {
	if err := v.pipe.SetReadDeadline(time.Now()); err != nil { // ends the read in progress
		return err
	}
	v.turn.Lock()
	v.isShut.Store(true)
	raw, err := v.pipe.SyscallConn() // Fd would make the pipe blocking, which disables deadlines
	if err != nil {
		return err
	}
	var unfilled error
	err = raw.Control(func(fd uintptr) { unfilled = fill(fd) })
	return errors.Join(err, unfilled, v.pipe.SetReadDeadline(time.Time{}))
}

// fill writes to a pipe until it is full. It opens a write end of its own, so the write end of the process stays
// blocking.
func fill(readEnd uintptr) error {
	fd, err := syscall.Open(fmt.Sprintf("/proc/self/fd/%d", readEnd), syscall.O_WRONLY|syscall.O_NONBLOCK|syscall.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("filling a pipe: %w", err)
	}
	defer syscall.Close(fd)
	for zeros := make([]byte, 4096); len(zeros) > 0; {
		if _, err := syscall.Write(fd, zeros); errors.Is(err, syscall.EAGAIN) {
			zeros = zeros[:len(zeros)/2]
		} else if err != nil {
			return fmt.Errorf("filling a pipe: %w", err)
		}
	}
	return nil
}
