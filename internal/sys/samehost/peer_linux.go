package samehost

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
)

// Peer is the process at the other end of a Unix socket.
type Peer struct {
	UID int // -1 if unknown
	pid int // 0 if this process can't see the other one
}

// IsTrusted reports whether the other end of a Unix socket belongs to this user or to root. Another user may have taken
// the socket's name, even though the port belongs to the node.
func IsTrusted(c *net.UnixConn) bool {
	p := PeerOf(c)
	return p.UID == 0 || p.UID == os.Geteuid()
}

func PeerOf(c *net.UnixConn) Peer {
	raw, err := c.SyscallConn()
	if err != nil {
		return Peer{UID: -1}
	}
	var cred *syscall.Ucred
	var failed error
	if err = raw.Control(func(fd uintptr) {
		cred, failed = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	}); err != nil || failed != nil {
		return Peer{UID: -1}
	}
	return Peer{int(cred.Uid), int(cred.Pid)}
}

// SameContainer reports whether the peer runs in the same container as this process. Sharing a UID and a network namespace does
// not prove that, so it checks that the peer has a single PID, the one that this process sees.
func (p Peer) SameContainer() bool {
	if p.pid == 0 || p.UID == unmappedUser && !allUsersMapped() {
		return false
	}
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid))
	if err != nil {
		return false
	}
	for line := range bytes.Lines(status) {
		if numbers, ok := bytes.CutPrefix(line, []byte("NSpid:")); ok {
			return string(bytes.TrimSpace(numbers)) == strconv.Itoa(p.pid)
		}
	}
	return false
}

// unmappedUser is the UID reported for any user that is not mapped into the user namespace of this process.
const unmappedUser = 65534

func allUsersMapped() bool {
	users, err := os.ReadFile("/proc/self/uid_map")
	return err == nil && string(bytes.Join(bytes.Fields(users), []byte(" "))) == "0 0 4294967295"
}
