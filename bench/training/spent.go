package training

import (
	"errors"
	"regexp"

	"github.com/google/pprof/profile"
)

// part is a kind of work in a training step of dlnode.
type part int

const (
	products  part = iota // matrix products and convolutions
	layers                // all else in the forward and the backward pass: activations, normalization, copies
	sums                  // rounding gradients, adding and dividing them
	optimizer             // the update of the parameters
	digests               // checksums of the state
	reading               // choosing and reading samples
	waiting               // threads that wait, or wake others
	rest                  // the runtime, headers, verdicts
	parts
)

// partNames are the titles of the columns.
var partNames = [parts]string{"products", "other layers' work", "exact sums", "optimizer", "digests", "samples", "waiting", "rest"}

// kinds say to which part the time in a function belongs. Functions of no kind, such as a copy or a kernel that
// several parts use, belong to the part of their caller.
var kinds = []struct {
	part
	functions *regexp.Regexp
}{
	{products, regexp.MustCompile(`/internal/compute/kernel\.(product|filter)`)},
	{sums, regexp.MustCompile(`/internal/compute/kernel\.(round|narrow|regrid)|/allreduce[/.]`)},
	{optimizer, regexp.MustCompile(`/internal/compute/kernel\.(adam|momentum|nesterov|rmsprop)|/optim\.`)},
	{digests, regexp.MustCompile(`/internal/compute/kernel\.(foldCRC|CRC32C)|^hash/crc32\.|^crypto/|/internal/engine/step\.(\w*[cC]hecksum|WatchSum|AuditSum|FastDigest)`)},
	{layers, regexp.MustCompile(`/nn\.`)},
	{reading, regexp.MustCompile(`/(dataset|shard)\.|/internal/data/|/internal/engine/step\.\(\*samples\)|/internal/compute/kernel\.\(\*Scratch\)\.Prefetch|/bench/training\.\(\*watch\)`)},
	{waiting, regexp.MustCompile(`^runtime\.(futex|usleep|osyield|procyield|schedule|findRunnable|park_m|goready|ready|wakep|notesleep|notewakeup|notetsleep.*|epollwait|nanotime1?|lock2|unlock2|mcall|mstart.*|gosched.*|goschedImpl)$|/internal/compute/team\.\(\*spinner\)`)},
}

// partOf returns the part that a stack belongs to; the function that was running comes first.
func partOf(stack []string) part {
	for _, f := range stack {
		for _, k := range kinds {
			if k.functions.MatchString(f) {
				return k.part
			}
		}
	}
	return rest
}

// stackOf returns the functions of a sample, the running one first, and its CPU time.
func stackOf(s *profile.Sample) (stack []string, cpu float64) {
	for _, at := range s.Location {
		for _, line := range at.Line {
			stack = append(stack, line.Function.Name)
		}
	}
	return stack, float64(s.Value[len(s.Value)-1])
}

// spent divides the time of all threads among the parts: the CPU time in proportion to the samples of a profile,
// and what remains of 1 is waiting. busy is the mean number of CPUs that the process used.
func spent(p *profile.Profile, busy float64, threads int) (share [parts]float64, err error) {
	var total float64
	for _, s := range p.Sample {
		stack, cpu := stackOf(s)
		share[partOf(stack)] += cpu
		total += cpu
	}
	if total == 0 {
		return share, errors.New("the profile has no samples")
	}
	used := min(1, busy/float64(threads))
	for i := range share {
		share[i] *= used / total
	}
	share[waiting] += 1 - used
	return share, nil
}
