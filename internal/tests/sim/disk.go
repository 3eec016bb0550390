package sim

import (
	"syscall"

	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/node/replica"
	"github.com/dlnode/dlnode/internal/testutil/memfs"
	"github.com/dlnode/dlnode/train/report"
)

// storeDir is the directory of the checkpoints on a simulated disk.
const storeDir = "checkpoints"

// disk is a node's disk. It outlives the node's processes.
type disk struct {
	*memfs.Disk
	durable      uint64 // greatest version that was reported as written
	corrupted    bool   // a fault has changed a file
	full         bool
	failing      bool
	killAfterOps int      // file operations until the process is killed during one; 0 for never
	killMode     killMode // of that kill
}

// diskOf returns the disk of a node: the shared one if the cluster has one.
func (c *Cluster) diskOf(id string) *disk {
	if c.opt.Faults.SharedDisk {
		id = "shared"
	}
	d := c.disks[id]
	if d == nil {
		d = &disk{Disk: memfs.NewDisk()}
		c.disks[id] = d
	}
	return d
}

// storedState returns the state that a new process would load from the disk of p. No fault is injected.
func (p *process) storedState() (*step.State, error) {
	store, err := checkpoint.Open(p.disk.Process(), storeDir)
	if err != nil {
		return nil, err
	}
	return replica.LoadState(p.task, store, func(report.Event) {})
}

// beforeIO injects the disk's faults into a file operation. An armed kill ends the process at once, whether it saves, starts or rolls back.
func (p *process) beforeIO(op memfs.Op) error {
	d := p.disk
	if d.killAfterOps > 0 {
		if d.killAfterOps--; d.killAfterOps == 0 {
			p.logf("is in a file operation")
			p.kill(d.killMode)
			return memfs.ErrKilled
		}
	}
	writes := op.Name != "open" && op.Name != "readdir"
	if d.failing && writes && p.c.chance(0.3) {
		return syscall.EIO
	}
	return nil
}

// powerLoss keeps what is durable, and a random part of the rest.
func (d *disk) powerLoss(c *Cluster) {
	d.killAfterOps = 0
	d.PowerLoss(func(n int) int { return c.rnd.IntN(n) })
}

// fill leaves little or no free space.
func (d *disk) fill(c *Cluster) {
	d.full = true
	d.SetCapacity(max(1, d.Used()+int64(c.rnd.IntN(6000))))
}

// corrupt flips one bit of one file.
func (d *disk) corrupt(c *Cluster) {
	var files []string
	for _, name := range d.Paths() {
		if b, err := d.ReadFile(name); err == nil && len(b) > 0 {
			files = append(files, name)
		}
	}
	if len(files) == 0 {
		return
	}
	path := files[c.rnd.IntN(len(files))]
	if c.chance(0.6) { // mostly a tensor of the newest checkpoint, which matters most
		path = files[len(files)-1-c.rnd.IntN(min(2, len(files)))]
	}
	b, err := d.ReadFile(path)
	if err == nil {
		err = d.FlipBit(path, c.rnd.IntN(8*len(b)))
	}
	if err != nil {
		c.checks.fail("simulator", "%v", err)
	}
	d.corrupted = true
	c.trace.logf(c.now, "disk", "a bit of %s flips", path)
}

// recover ends all faults of the disk.
func (d *disk) recover() {
	d.full, d.failing, d.killAfterOps = false, false, 0
	d.SetCapacity(0)
}
