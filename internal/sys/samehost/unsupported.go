//go:build !linux

package samehost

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

func (m *Memory) unmap() {}

func Yield() {}

// ClientHandshake shares nothing: there are no unix sockets between nodes here.
func ClientHandshake(*net.UnixConn, bool) (m *Memory, memoryErr, err error) {
	return nil, errNoMemory, nil
}

// ServerHandshake shares nothing either.
func ServerHandshake(*net.UnixConn, bool) (m *Memory, memoryErr, err error) {
	return nil, errNoMemory, nil
}

// Peer is a stub: this system has no abstract sockets, so the functions below are never called.
type Peer struct{ UID int }

func IsTrusted(*net.UnixConn) bool { return false }

func PeerOf(*net.UnixConn) Peer { return Peer{-1} }

func (Peer) SameContainer() bool { return false }
