package rig

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// cable delays and loses the packets of a node. It stands in for netem, which some kernels do not have. The node's namespace has
// a tun device that this program reads, and to which the node's route leads while its link has a delay or losses. Packets that
// the program writes back leave by eth0, because of a rule for packets from the device.
//
//	route ──► token bucket ──► tun ──► delay, loss ──► tun ──► rule ──► eth0
type cable struct {
	tun   *os.File
	ended chan error // receives why the copying has ended
}

const (
	cableDevice  = "cable"
	cablePackets = 1 << 16 // in flight; enough for 10 Gbit/s with 70 ms
)

// newCable creates the device in the i-th node's namespace, without a route to it.
func (n *Network) newCable(i int) (*cable, error) {
	c := &cable{ended: make(chan error, 1)}
	err := n.Do(i, func() (err error) {
		// Forward packets that come from a device and have the namespace's own address as their source.
		for name, value := range map[string]int{
			"ip_forward": 1, "conf/all/accept_local": 1, "conf/all/rp_filter": 0, "conf/default/rp_filter": 0, "conf/eth0/rp_filter": 0,
			"conf/all/send_redirects": 0, "conf/default/send_redirects": 0,
		} {
			if err := write("/proc/sys/net/ipv4", name, value); err != nil {
				return err
			}
		}
		c.tun, err = openTun(cableDevice)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("creating a device for delays and losses: %w", err)
	}
	go func() { c.ended <- c.carry(n.hosts[i].wire) }()
	if err := n.Configure(i, "link set "+cableDevice+" txqueuelen 10000 up", "rule add iif "+cableDevice+" lookup 100", "route add "+subnet+" dev eth0 table 100"); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// openTun creates a tun device, which exists until the file of its packets is closed.
func openTun(name string) (*os.File, error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	// Each packet then has a header with its offloads, which the cable writes back unchanged.
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("opening /dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

// offload sets whether TCP's large packets pass the cable whole, as they pass a network card. Otherwise the kernel cuts
// them into frames, each of which takes about as much CPU time here as the whole packet.
func (c *cable) offload(on bool) error {
	features := 0
	if on {
		features = unix.TUN_F_CSUM | unix.TUN_F_TSO4
	}
	raw, err := c.tun.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = unix.IoctlSetInt(int(fd), unix.TUNSETOFFLOAD, features) })
	return cmp.Or(err, failed)
}

// carry reads packets and writes them back in order, delayed or lost as w says. It returns the first error of reading or writing.
func (c *cable) carry(w *wire) (err error) {
	type packet struct {
		due  time.Time
		data []byte
	}
	queue := make(chan packet, cablePackets)
	var ended error // of reading; set before queue is closed
	go func() {
		defer close(queue)
		buffer := make([]byte, 128<<10) // more than the largest packet
		for n := 0; ended == nil; {
			n, ended = c.tun.Read(buffer)
			if hold, lost := w.pass(); n > 0 && !lost {
				queue <- packet{time.Now().Add(hold), slices.Clone(buffer[:n])}
			}
		}
	}()
	for p := range queue {
		time.Sleep(time.Until(p.due))
		if _, failed := c.tun.Write(p.data); !errors.Is(failed, unix.EIO) { // a device that is down drops the packet
			err = cmp.Or(err, failed)
		}
	}
	return cmp.Or(err, ended)
}

func (c *cable) close() error {
	err := c.tun.Close()
	if ended := <-c.ended; err != nil || !errors.Is(ended, os.ErrClosed) {
		return errors.Join(ended, err)
	}
	return nil
}
