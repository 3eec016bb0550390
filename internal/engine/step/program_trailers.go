package step

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// The header of an attempt with a program ends with the trailer of each of the rank's microbatches. So all ranks have
// all trailers, and a log entry has them too.
//
//	index, trailer | index, trailer | ... | the length of all that

// trailerLabelLen is the size of an index, and of the length.
const trailerLabelLen = 4

func appendTrailer(b []byte, microbatch int, trailer []byte) []byte {
	return append(binary.LittleEndian.AppendUint32(b, uint32(microbatch)), trailer...)
}

// appendTrailers ends a header, given the results of appendTrailer.
func appendTrailers(header, trailers []byte) []byte {
	return binary.LittleEndian.AppendUint32(append(header, trailers...), uint32(len(trailers)))
}

// trailersLen returns the most bytes that appendTrailers adds for some microbatches with trailers of some size.
func trailersLen(microbatches, size int) int {
	return microbatches*(trailerLabelLen+size) + trailerLabelLen
}

func (*programTrainer) appendResults(header []byte, a *Attempt, c *Contribution) []byte {
	if !a.program.hasSamples() {
		return header
	}
	return appendTrailers(header, c.trailers)
}

func (*programTrainer) cutResults(header []byte, a *Attempt, vd *Verdict) (rest []byte, err error) {
	if !a.program.hasSamples() {
		return header, nil
	}
	if vd.trailers == nil {
		vd.trailers = make([][]byte, len(a.program.steps))
	}
	return vd.cutTrailers(header, a.program.step.TrailerBytes)
}

var errInvalidTrailers = errors.New("invalid step header: the results of the program are corrupt")

// cutTrailers records the trailers of some size at the end of a header, and returns the bytes before them.
func (vd *Verdict) cutTrailers(header []byte, size int) (rest []byte, err error) {
	end := len(header) - trailerLabelLen
	if end < 0 {
		return nil, errInvalidTrailers
	}
	length := uint64(binary.LittleEndian.Uint32(header[end:]))
	if length > uint64(end) || length%uint64(trailerLabelLen+size) != 0 {
		return nil, errInvalidTrailers
	}
	start := end - int(length)
	for entry := range slices.Chunk(slices.Clone(header[start:end]), trailerLabelLen+size) {
		microbatch := uint64(binary.LittleEndian.Uint32(entry))
		if microbatch >= uint64(len(vd.trailers)) || vd.trailers[microbatch] != nil {
			return nil, errInvalidTrailers
		}
		vd.trailers[microbatch] = entry[trailerLabelLen:]
	}
	return header[:start], nil
}

// checkResults returns an error if the last update has failed, or if a microbatch has no trailer.
func (*programTrainer) checkResults(a *Attempt, vd *Verdict) error {
	if a.program.failure != "" {
		return errors.New(a.program.failure)
	}
	if i := slices.IndexFunc(vd.trailers, func(trailer []byte) bool { return trailer == nil }); i >= 0 {
		return fmt.Errorf("step %d: no node has sent the results of microbatch %d", a.Step, i)
	}
	return nil
}
