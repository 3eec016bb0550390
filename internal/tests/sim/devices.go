package sim

import (
	"errors"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/device/devicetest"
	"github.com/dlnode/dlnode/internal/compute/device/reference"
	"github.com/dlnode/dlnode/internal/engine/step"
)

// With Options.Devices, each process draws whether it computes on a device, how fast that is, and where it may fail.
// It draws from a stream of its own, so the other faults of a schedule stay the same.

// processDevice is the device of one process.
type processDevice struct {
	devicetest.Counting
	rnd      *rand.Rand
	timeUsed float64         // as a fraction of Options.Compute
	weakness *failureSite    // nil if it never fails
	state    []device.Buffer // the parts of the state that it has made checksums of

	hasFailed  bool
	isObserved bool // the simulator itself uses it, so it does not begin to fail
}

// A failureSite is a kind of wait for a device.
type failureSite struct {
	name   string
	caller string  // a function on the stack of such a wait; the first site that matches counts
	chance float64 // that one such wait fails
}

var failureSites = []failureSite{
	{"device-in-fetch", "(*Resident).fetch", 0.2},
	{"device-in-upload", "(*Resident).hold", 0.2},
	{"device-in-outcome", "(*Resident).ReadOutcome", 0.2},
	{"device-in-update", "(*Resident).Update", 0.05},
	{"device-in-checksum", "(*Resident).Checksums", 0.05},
	{"device-in-passes", "(*Passes).", 0.05},
}

// cpuTimeUsed is processDevice.timeUsed for a process without a device, in a schedule with devices.
const cpuTimeUsed = 0.5

// withDevices lets processes have devices, which fail if the schedule has faults of all kinds.
func (o *Options) withDevices() {
	o.Devices = 0.65
	o.Faults.DevicesFail = o.Faults.Weights["kill-all"] > 0
	if !o.Workload.Task.HasFeed() && o.Faults.DevicesFail && newRand(o.Seed, 0xe90c).IntN(4) == 0 {
		o.EpochReader = 50 * time.Millisecond
	}
}

// drawDevice may give a new process a device.
func (p *process) drawDevice() {
	rnd := newRand(p.c.opt.Seed, 0xde71ce<<32+p.incarnation)
	if rnd.Float64() >= p.c.opt.Devices {
		return
	}
	d := &processDevice{rnd: rnd, timeUsed: []float64{0.02, 0.2, 1}[rnd.IntN(3)]}
	d.Device, d.Fails = &reference.Device{}, p.deviceFails
	if p.c.opt.Faults.DevicesFail && rnd.IntN(4) > 0 {
		d.weakness = &failureSites[rnd.IntN(len(failureSites))]
	}
	task, err := step.WithDevice(p.task, d)
	if err != nil {
		p.c.checks.fail("simulator", "%v", err)
	}
	p.task, p.device = task, d
	p.logf("has a device")
}

// NewChecksum learns where the state lies.
func (d *processDevice) NewChecksum(v device.Vector) (device.Checksum, error) {
	for _, part := range v.Parts {
		d.state = append(d.state, part.Buffer)
	}
	return d.Counting.NewChecksum(v)
}

// deviceFails decides whether the wait that calls it fails.
func (p *process) deviceFails() bool {
	d := p.device
	if d.weakness == nil || d.isObserved || p.c.healed || d.rnd.Float64() >= d.weakness.chance {
		return false
	}
	stack := string(debug.Stack())
	site := slices.IndexFunc(failureSites, func(s failureSite) bool { return strings.Contains(stack, s.caller) })
	if site < 0 || &failureSites[site] != d.weakness {
		return false
	}
	d.hasFailed = true
	p.c.trace.fault(d.weakness.name)
	p.logf("its device fails: %s", d.weakness.name)
	return true
}

// observe keeps the device of a process from failing until done is called, since the node would not notice that.
func (p *process) observe() (done func()) {
	d := p.device
	if d == nil || d.isObserved {
		return func() {}
	}
	d.isObserved = true
	return func() { d.isObserved = false }
}

// timeUsed returns the factor by which the processor of a process shortens its computations.
func (p *process) timeUsed() float64 {
	switch {
	case p.c.opt.FailOthers: // the run must outlast its faults: see failuresAroundFlip
		return 1
	case p.device != nil:
		return p.device.timeUsed
	case p.c.opt.Devices > 0:
		return cpuTimeUsed
	}
	return 1
}

// flipInDevice may flip a bit of the state in the memory of a node's device, and reports whether it has.
func (c *Cluster) flipInDevice(p *process) bool {
	d := p.device
	if d == nil || d.state == nil || d.rnd.IntN(3) > 0 {
		return false
	}
	part, value := d.state[d.rnd.IntN(len(d.state))], make([]byte, 1)
	at := part.Slice(d.rnd.IntN(part.Bytes), 1)
	d.Device.Read(value, at)
	err := d.Device.Wait()
	value[0] ^= 1 << d.rnd.IntN(8)
	d.Device.Write(at, value)
	if err := errors.Join(err, d.Device.Wait()); err != nil {
		c.checks.fail("simulator", "%v", err)
	}
	c.checks.flipped = &bitFlip{node: p, at: p.state().Transition, what: "its device", inDevice: true}
	c.trace.fault("flip-in-device")
	p.logf("a bit flips in the memory of its device")
	return true
}

func isDeviceFailure(err error) bool { return errors.As(err, new(*device.Failure)) }

// explainsDeviceFailure reports whether the device of a process is the cause of its exit. That must not end the run.
func (k *checks) explainsDeviceFailure(p *process, err error) bool {
	if !isDeviceFailure(err) {
		return false
	}
	if errors.As(err, new(*step.FatalError)) {
		k.fail("device", "the device of %s ends the run: %v", p.name(), err)
	}
	return p.device.hasFailed || k.flipped != nil && !k.flipped.gradient && k.flipped.node == p
}

// restartsAfterDevice reports whether a supervisor restarts a node whose device has failed. It always does once the
// faults have ended, since a node may notice a failure late.
func (p *process) restartsAfterDevice() bool {
	return isDeviceFailure(p.exit.Err) && !p.leaving && (p.c.healed || p.device.rnd.IntN(4) > 0)
}

// hasItsState checks that a process which passes something on has not lost its state.
func (k *checks) hasItsState(p *process, does string) {
	if err := p.state().Lost(); err != nil {
		k.fail("device", "%s %s, although its state is lost: %v", p.name(), does, err)
	}
}
