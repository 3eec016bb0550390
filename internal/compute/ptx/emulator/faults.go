package emulator

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// Faults are the ways in which an emulated card fails. A fault begins with the graph of a number, counted from 1. The
// number 0 means never.
type Faults struct {
	WrongFrom int // the first thread of each block computes the last bit of its multiply-adds incorrectly
	HangsFrom int
	GoneFrom  int   // each graph fails
	Bytes     int64 // replaces the size of the memory, unless it is 0
}

// Parse returns the cards of a list such as "ok,wrong:300". Each element is one of:
//
//	ok         a card without faults
//	wrong:N    see Faults.WrongFrom
//	hang:N     see Faults.HangsFrom
//	gone:N     see Faults.GoneFrom
//	bytes:N    see Faults.Bytes
func Parse(list string) (devices []*Device, err error) {
	for element := range strings.SplitSeq(list, ",") {
		kind, digits, _ := strings.Cut(element, ":")
		n, err := strconv.Atoi(digits)
		faults, isKnown := map[string]Faults{
			"wrong": {WrongFrom: n}, "hang": {HangsFrom: n}, "gone": {GoneFrom: n}, "bytes": {Bytes: int64(n)},
		}[kind]
		if element != "ok" && (!isKnown || err != nil) {
			return nil, fmt.Errorf("invalid emulated GPU %q: want ok, wrong:N, hang:N, gone:N or bytes:N", element)
		}
		devices = append(devices, &Device{Number: len(devices), Faults: faults})
	}
	return devices, nil
}

func (d *Device) hasReached(graph int) bool { return graph > 0 && d.runs >= graph }

// strike lets the faults that stop a graph happen.
func (d *Device) strike() error {
	if d.hasReached(d.Faults.HangsFrom) {
		time.Sleep(math.MaxInt64)
	}
	if d.hasReached(d.Faults.GoneFrom) {
		return errors.New("it has fallen off the bus")
	}
	return nil
}

// wrongBits returns thread.wrong.
func (d *Device) wrongBits(thread int) uint64 {
	if thread == 0 && d.hasReached(d.Faults.WrongFrom) {
		return 1
	}
	return 0
}
