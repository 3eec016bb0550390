package traced

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/dlnode/dlnode/internal/compute/device"
	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/engine/tensors"
)

// A Resident computes the steps of a program on a device, which holds the variables of one state at a time.
//
// The vectors of that state are a mirror: an update changes only the device's copy, and [Resident.Fetch] refreshes
// them. All other states are complete in their vectors, and are updated on the CPU.
//
// It is safe for concurrent use. A nil Resident holds no state.
type Resident struct {
	program   *Program
	device    device.Device
	checksums Checksummer

	mu sync.Mutex
	deviceMemory
	held    State // has no vectors if there is none
	isNewer bool  // the device has updated it since its vectors were current
	ranges  map[vectorRange]*rangeSum

	hasFrozen bool // the device has the frozen variables

	lost atomic.Pointer[lostState]
}

// A Checksummer defines the checksum of a vector, which a device.Checksum must equal.
type Checksummer struct {
	PieceLen int
	Of       func([]float32) uint32
}

// A lostState says that a device has failed while it had the only current copy of a state.
type lostState struct {
	state State
	cause error
}

// NewResident returns a Resident that has yet to allocate its memory.
func NewResident(p *Program, d device.Device, c Checksummer) *Resident {
	return &Resident{program: p, device: d, checksums: c, deviceMemory: newDeviceMemory(p)}
}

// is reports whether two states have the same memory. A state without weights needs a capacity for that.
func (s State) is(other State) bool {
	return cap(s.Weights) > 0 && cap(other.Weights) > 0 && &s.Weights[:1][0] == &other.Weights[:1][0]
}

// Lost returns the failure of the device by which the variables of a state are lost, or nil. The vectors of a lost
// state are undefined.
func (r *Resident) Lost(s State) error {
	if r == nil {
		return nil
	}
	if l := r.lost.Load(); l != nil && l.state.is(s) {
		return l.cause
	}
	return nil
}

// drop ends the device's hold on its state. After a failure, a state that only the device had is lost.
func (r *Resident) drop(failure error) {
	if failure != nil && r.isNewer {
		r.lost.Store(&lostState{r.held, failure})
	}
	r.held, r.isNewer = State{}, false
	r.hasFrozen = r.hasFrozen && failure == nil
	r.forgetSums()
}

// Fetch makes the vectors of a state current, unless it is lost.
func (r *Resident) Fetch(s State) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held.is(s) {
		_ = r.fetch() // Lost reports it
	}
}

// Forget is called before the vectors of a state are overwritten. The device's copy is then outdated.
func (r *Resident) Forget(s State) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.held.is(s) {
		r.drop(nil)
	}
}

func (r *Resident) fetch() error {
	if !r.isNewer {
		return nil
	}
	converted := map[*variable][]byte{}
	for i := range r.program.variables {
		v := &r.program.variables[i]
		if v.isFrozen() {
			continue
		}
		data := tensors.Bytes(v.of(r.held))
		if v.isSpread() {
			data = make([]byte, v.Shape.Bytes())
			converted[v] = data
		}
		r.device.Read(data, r.variable(i))
	}
	err := r.device.Wait()
	for v, data := range converted {
		v.store(v.of(r.held), data)
	}
	if err == nil {
		err = r.verifyCopy()
	}
	if err != nil {
		r.drop(err)
	}
	r.isNewer = false
	return err
}

// hold moves a state to the device, unless it is there.
func (r *Resident) hold(s State) error {
	if r.held.is(s) {
		return nil
	}
	if err := errors.Join(r.Lost(s), r.fetch()); err != nil {
		return err
	}
	r.drop(nil)
	for i := range r.program.variables {
		if v := &r.program.variables[i]; !v.isFrozen() {
			r.device.Write(r.variable(i), v.deviceBytes(v.of(s)))
		}
	}
	r.held = s
	err := r.verifyCopy()
	if err != nil {
		r.drop(err)
	}
	return err
}

// deviceBytes returns what a device holds of a variable, given its elements in a vector.
func (v *variable) deviceBytes(elements []float32) []byte {
	switch {
	case v.isSpread():
		return v.load(elements).Data
	case v.Storage == program.Packed:
		return v.packedBytes(elements)
	}
	return tensors.Bytes(elements)
}

// verifyCopy fails unless the vectors of the held state have the checksums of the device's copy.
func (r *Resident) verifyCopy() error {
	vectors := [][]float32{r.held.Weights, r.held.Others}
	sums, err := r.sumsOf(vectors)
	for i := 0; i < len(vectors) && err == nil; i++ {
		if sums[i] != nil && *sums[i] != r.checksums.Of(vectors[i]) {
			r.isNewer = true // the vectors may be the wrong copy, so the state is lost and must not be saved
			err = r.failure("the state was corrupted between its memory and the host's")
		}
	}
	return err
}

func (r *Resident) failure(format string, args ...any) error {
	return &device.Failure{Device: r.device.Name(), Err: fmt.Errorf(format, args...)}
}

// A vectorRange is a part of one vector of the held state.
type vectorRange struct {
	isWeights bool
	lo, hi    int
}

// A rangeSum is the checksum of such a part.
type rangeSum struct {
	device.Checksum
	value   uint32
	isKnown bool // it has been computed since the last update, or will be by the next Wait
}

// Checksums returns the checksum of each vector that is a part of the held state, and nil for all others.
func (r *Resident) Checksums(vectors [][]float32) []*uint32 {
	if r == nil {
		return make([]*uint32, len(vectors))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	sums, err := r.sumsOf(vectors)
	if err != nil { // the host computes them, if it can still get the state
		r.drop(r.fetch())
		return make([]*uint32, len(vectors))
	}
	return sums
}

func (r *Resident) sumsOf(vectors [][]float32) ([]*uint32, error) {
	requested, err := r.requestSums(vectors)
	if err == nil {
		err = r.device.Wait()
	}
	sums := make([]*uint32, len(vectors))
	for i, sum := range requested {
		if sum != nil {
			sums[i] = new(sum.value)
		}
	}
	return sums, err
}

// requestSums lets the device compute the checksums that are not known.
func (r *Resident) requestSums(vectors [][]float32) ([]*rangeSum, error) {
	sums := make([]*rangeSum, len(vectors))
	for i, vector := range vectors {
		part, isHeld := r.locate(vector)
		if !isHeld {
			continue
		}
		if r.ranges[part] == nil {
			checksum, err := r.device.NewChecksum(r.vectorOf(part))
			if err != nil {
				return nil, err
			}
			if r.ranges == nil {
				r.ranges = map[vectorRange]*rangeSum{}
			}
			r.ranges[part] = &rangeSum{Checksum: checksum}
		}
		if sums[i] = r.ranges[part]; !sums[i].isKnown {
			sums[i].Run(&sums[i].value)
			sums[i].isKnown = true
		}
	}
	return sums, nil
}

func (r *Resident) forgetSums() {
	for _, sum := range r.ranges {
		sum.isKnown = false
	}
}

// locate returns the part of the held state that a vector is.
func (r *Resident) locate(vector []float32) (_ vectorRange, isHeld bool) {
	address := func(v []float32) uintptr { return uintptr(unsafe.Pointer(unsafe.SliceData(v))) }
	for i, whole := range [][]float32{r.held.Weights, r.held.Others} {
		if lo := (address(vector) - address(whole)) / 4; len(vector) > 0 && lo < uintptr(len(whole)) {
			return vectorRange{i == 0, int(lo), int(lo) + len(vector)}, true
		}
	}
	return vectorRange{}, false
}

func (r *Resident) vectorOf(part vectorRange) device.Vector {
	vector := device.Vector{PieceLen: r.checksums.PieceLen}
	for i := range r.program.variables {
		v := &r.program.variables[i]
		lo, hi := max(part.lo, v.off), min(part.hi, v.off+v.len)
		if v.isWeight() == part.isWeights && lo < hi {
			size := r.variable(i).Bytes / v.len
			buffer := r.variable(i).Slice(size*(lo-v.off), size*(hi-lo))
			vector.Parts = append(vector.Parts, device.Part{Buffer: buffer, IsBytes: size == 1})
		}
	}
	return vector
}
