package rpc

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/sys/samehost"
	"github.com/dlnode/dlnode/internal/testutil/testlog"
)

// listenAsNobody takes a socket's name as another user.
func listenAsNobody(t *testing.T, name string) net.Listener {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	become := func(uid uintptr) syscall.Errno { // for this thread only
		_, _, err := syscall.RawSyscall(syscall.SYS_SETRESUID, ^uintptr(0), uid, ^uintptr(0))
		return err
	}
	runtime.LockOSThread()
	if err := become(65534); err != 0 {
		runtime.UnlockOSThread()
		t.Skip(err)
	}
	l, err := net.Listen("unix", name)
	if err := become(0); err != 0 {
		t.Fatal(err) // the thread ends with its locked goroutine
	}
	runtime.UnlockOSThread()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func TestASocketOfAnotherUserIsNotTrusted(t *testing.T) {
	node := listen(t)
	defer node.Close()
	squatter := listenAsNobody(t, samehost.SocketNames(netip.MustParseAddrPort(node.addr()))[0])
	link := &clientConn{connConfig: connConfig{timeout: time.Second}}
	conn, err := link.dial(t.Context(), node.addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if conn.RemoteAddr().Network() != "tcp" {
		t.Errorf("a call of %s came to %s, which another user listens on", node.addr(), squatter.Addr())
	}
}

// asNobody calls do on a thread that belongs to another user.
func asNobody(t *testing.T, do func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	done := make(chan syscall.Errno)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		_, _, err := syscall.RawSyscall(syscall.SYS_SETRESUID, 65534, 65534, 65534)
		if err == 0 {
			do()
		}
		done <- err
	}()
	if err := <-done; err != 0 {
		t.Skip(err)
	}
}

func TestAnotherUserOfTheMachineIsRejectedWithoutTheSecret(t *testing.T) {
	var log testlog.Text
	pings := 0
	s := Serve(ServerConfig{Listener: listen(t), TLS: withSecret(t, "a"), TrustUser: true, Log: log.Logger(), Handlers: answers(&pings)})
	defer s.Close()
	asNobody(t, func() {
		c, err := net.Dial("unix", samehost.SocketNames(netip.MustParseAddrPort(s.Addr()))[0])
		if err != nil {
			t.Error(err)
			return
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		if n, err := c.Read(make([]byte, 1)); n > 0 || isTimeout(err) {
			t.Errorf("the node answers: %v", err)
		}
	})
	eventually(t, "a line about the other user", func() bool { return strings.Contains(log.String(), "belongs to another user") })
}

// TestDialAsAnotherContainer is run by the next test, in a process of its own.
func TestDialAsAnotherContainer(t *testing.T) {
	name := os.Getenv("DLNODE_TEST_SOCKET")
	if name == "" {
		t.Skip("a part of the next test")
	}
	c, err := net.Dial("unix", name)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Minute))
	if n, err := c.Read(make([]byte, 1)); n > 0 || isTimeout(err) {
		t.Errorf("the node answers: %v", err)
	}
}

func TestAnotherContainerWithTheSameUserAndNetworkIsRejectedWithoutTheSecret(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	var log testlog.Text
	pings := 0
	s := Serve(ServerConfig{Listener: listen(t), TLS: withSecret(t, "a"), TrustUser: true, Log: log.Logger(), Handlers: answers(&pings)})
	defer s.Close()
	other := exec.Command(os.Args[0], "-test.run=^TestDialAsAnotherContainer$")
	other.Env = append(os.Environ(), "DLNODE_TEST_SOCKET="+samehost.SocketNames(netip.MustParseAddrPort(s.Addr()))[0])
	other.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	out, err := other.CombinedOutput()
	if errors.Is(err, syscall.EPERM) {
		t.Skip(err)
	}
	if err != nil {
		t.Errorf("%v: %s", err, out)
	}
	eventually(t, "a line about the other container", func() bool { return strings.Contains(log.String(), "another container") })
}
