//go:build !linux

package rpc

import (
	"errors"
	"net"
)

var errNoMemory = errors.New("shared memory needs Linux")

// waker wakes the other end of a link.
type waker struct{}

func (waker) wait() bool { return false }
func (waker) wake()      {}
func (waker) interrupt() {}

func (m *memory) unmap() {}

func yieldCPU() {}

// shareAsCaller shares nothing: there are no unix sockets between nodes here.
func shareAsCaller(*net.UnixConn, bool) (m *memory, noMemory, err error) {
	return nil, errNoMemory, nil
}

// shareAsCallee shares nothing either.
func shareAsCallee(*net.UnixConn, bool) (m *memory, noMemory, err error) {
	return nil, errNoMemory, nil
}
