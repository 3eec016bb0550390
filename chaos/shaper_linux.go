package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dlnode/dlnode/internal/testutil/proc"
)

// shaper delays and loses packets of a node without the kernel's netem. The node's namespace has a tun device that this
// program reads. While a fault lasts, a route sends the node's packets to that device. Packets that the program writes back
// leave by the link, because of a rule for packets from the device.
//
//	node ─► route ─► tun ─► delay, loss ─► tun ─► rule ─► eth0
type shaper struct {
	file       *os.File
	impairment *impairment
	wait       sync.WaitGroup
}

const (
	shaperDevice = "shape"
	shaperTable  = "100"
	shaperMTU    = 1500
)

// newShaper creates the device in a namespace, without a route to it.
func newShaper(ns string, seed uint64) (*shaper, error) {
	file, err := inNetns(ns, func() (*os.File, error) {
		if err := allowForwarding(); err != nil {
			return nil, err
		}
		return openTun(shaperDevice)
	})
	if err != nil {
		return nil, fmt.Errorf("routing packets of %s through this program: %w", ns, err)
	}
	s := &shaper{file: file, impairment: newImpairment(seed)}
	if err := proc.IPBatch(ns, "link set "+shaperDevice+" up mtu "+fmt.Sprint(shaperMTU),
		"rule add iif "+shaperDevice+" lookup "+shaperTable, "route add "+proc.Subnet+" dev eth0 table "+shaperTable); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	queue := make(chan packet, 4096)
	s.wait.Go(func() { s.take(queue) })
	s.wait.Go(func() { s.give(queue) })
	return s, nil
}

// packet is sent when it is due.
type packet struct {
	due  time.Time
	data []byte
}

// take reads the node's packets.
func (s *shaper) take(queue chan<- packet) {
	defer close(queue)
	buf := make([]byte, 64<<10)
	for {
		n, err := s.file.Read(buf)
		if err != nil {
			return // closed
		}
		hold, lost := s.impairment.pass()
		if lost {
			continue
		}
		select {
		case queue <- packet{time.Now().Add(hold), append([]byte(nil), buf[:n]...)}:
		default: // lost, as in a full queue of a router
		}
	}
}

// give sends packets on, in order.
func (s *shaper) give(queue <-chan packet) {
	for p := range queue {
		time.Sleep(time.Until(p.due))
		if _, err := s.file.Write(p.data); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.EIO) {
			continue // the link may be down; TCP sends the packet again
		}
	}
}

// add adds a fault. lift removes it and returns how many remain.
func (s *shaper) add(f Fault) (lift func() (left int)) { return s.impairment.add(f) }

func (s *shaper) close() error {
	err := s.file.Close()
	s.wait.Wait()
	return err
}

// inNetns calls f in a namespace, on a thread that ends afterwards.
func inNetns[T any](ns string, f func() (T, error)) (value T, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so that the thread ends with the goroutine
		var fd int
		if fd, err = unix.Open(filepath.Join("/var/run/netns", ns), unix.O_RDONLY|unix.O_CLOEXEC, 0); err != nil {
			return
		}
		defer unix.Close(fd) // only read
		if err = unix.Setns(fd, unix.CLONE_NEWNET); err == nil {
			value, err = f()
		}
	}()
	<-done
	return value, err
}

// allowForwarding makes the namespace forward packets from a device that have one of the namespace's own addresses as source.
func allowForwarding() error {
	for name, value := range map[string]string{
		"ip_forward": "1", "conf/all/rp_filter": "0", "conf/default/rp_filter": "0", "conf/all/accept_local": "1", "conf/default/accept_local": "1",
		"conf/all/send_redirects": "0", "conf/default/send_redirects": "0",
	} {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// openTun creates a tun device and returns the file of its packets.
func openTun(name string) (*os.File, error) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("/dev/net/tun: %w", err)
	}
	req, err := unix.NewIfreq(name)
	if err == nil {
		req.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
		err = unix.IoctlIfreq(fd, unix.TUNSETIFF, req)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("a tun device: %w", err), unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "tun"), nil
}
