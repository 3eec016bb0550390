package chaos

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"github.com/dlnode/dlnode/internal/net/bucket/fakes3"
	"github.com/dlnode/dlnode/internal/testutil/rig"
)

// testbed is a network and a machine for each node, with all that this computer allows.
type testbed struct {
	network  *rig.Network
	rate     float64 // of a link without faults; 0 if links can't be limited
	machines []machine
	bucket   *logBucket     // nil unless the job is a Log
	cannot   map[Kind]error // why kinds of faults can't be injected
	undo     []func() error // removes the parts
}

func newTestbed(cfg Config) (*testbed, error) {
	network, err := rig.NewNetwork(rig.NetworkConfig{Nodes: cfg.Nodes, Seed: cfg.Seed})
	if err != nil {
		return nil, err
	}
	b := &testbed{network: network, rate: linkRate, machines: make([]machine, cfg.Nodes), cannot: map[Kind]error{}}
	b.undo = append(b.undo, b.network.Close)
	b.cannot[Delay] = errors.Join(b.network.Set(0, rig.Link{Delay: time.Millisecond}), b.network.Set(0, rig.Link{}))
	b.cannot[Loss] = b.cannot[Delay]
	if b.cannot[Bandwidth] = b.impair(nil); b.cannot[Bandwidth] != nil {
		b.rate = 0
	}
	if probe := withClock(1000); exec.Command(probe[0], append(probe[1:], "true")...).Run() != nil {
		b.cannot[Clock] = errors.New("unshare --time fails")
	}
	for i := range b.machines {
		b.equip(i, filepath.Join(cfg.Dir, fmt.Sprint("disk-", i+1)))
	}
	if !cfg.Job.IsLog {
		for _, k := range []Kind{Throttle, Outage, Expiry, Blackout} {
			b.cannot[k] = errors.New("the job has no bucket")
		}
	} else if err := b.serveBucket(cfg.Dir); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

// serveBucket gives each machine a gateway to an empty bucket.
func (b *testbed) serveBucket(dir string) error {
	b.bucket = &logBucket{Server: fakes3.Server{Bucket: "logs"}}
	for i := range b.machines {
		inPlace := func(f func() error) error { return b.network.Do(i, f) }
		g, stop, err := openGateway(b.bucket, filepath.Join(dir, fmt.Sprint("credentials-", i+1)), inPlace)
		if err != nil {
			return err
		}
		b.machines[i].gateway, b.undo = g, append(b.undo, stop)
	}
	return nil
}

func (b *testbed) gateways() (all []*gateway) {
	for _, m := range b.machines {
		all = append(all, m.gateway)
	}
	return all
}

// provide makes the data last for some epochs.
func (b *testbed) provide(epochs int) error {
	if b.bucket == nil {
		return nil
	}
	return b.bucket.grow(epochs)
}

// diskBytes is enough for a few checkpoints of the job, but not for the rows of a long Log.
const diskBytes = 16 << 20

// equip gives the i-th machine its place, a cgroup and a disk.
func (b *testbed) equip(i int, disk string) {
	m := &b.machines[i]
	m.place = b.network.Place(i)
	if group, err := rig.NewCgroup(); err != nil {
		b.cannot[OutOfMem] = err
	} else {
		m.group, b.undo = group, append(b.undo, group.Close)
	}
	if unmount, err := rig.MountDisk(disk, diskBytes); err != nil {
		b.cannot[FullDisk] = err
	} else {
		m.disk, b.undo = disk, append(b.undo, unmount, func() error { return os.Remove(disk) })
	}
}

// choose returns the kinds of faults that were asked for and work here.
func (b *testbed) choose(cfg Config) (can []Kind, err error) {
	asked := cfg.Kinds
	if len(asked) == 0 {
		asked = Kinds()
	}
	for _, k := range asked {
		if !slices.Contains(Kinds(), k) {
			return nil, fmt.Errorf("unknown kind of fault %q, want some of %v", k, Kinds())
		}
		if why := b.cannot[k]; why != nil {
			cfg.Log("can't inject %s: %v", k, why)
		} else {
			can = append(can, k)
		}
	}
	if len(can) == 0 {
		return nil, fmt.Errorf("none of %v works here", asked)
	}
	return can, nil
}

// impair sets the links to what some faults add up to.
func (b *testbed) impair(active []*Played) (err error) {
	for i := range b.machines { // almost at the same time
		err = cmp.Or(err, b.network.Set(i, linkOf(i, len(b.machines), b.rate, active)))
	}
	return err
}

func (b *testbed) close() (err error) {
	for _, undo := range b.undo {
		err = errors.Join(err, undo())
	}
	return err
}
