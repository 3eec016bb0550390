// Package logbook shows a fit or a cluster of the Python package as one run, however many runs compute it.
//
// Only the client knows what those runs mean to its user: which one continues which, what the results are called, and
// how it all has ended. It appends that to a logbook, which has a line of JSON for each [entry]. Like a legend, a
// logbook affects nothing but what is shown. The nodes and the events always come from the journals of the runs, and
// the curves from there or from the client's own entries.
package logbook

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/dlnode/dlnode/internal/format/legend"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
)

// An entry is a line of a logbook. Its type T determines the other fields, and readers skip a type that they don't know:
//
//	begin   the first line: Name, and PID and Host of the client
//	legend  Legend, whose metrics add to the earlier ones. Its other fields replace them, as far as it has any
//	run     from Step on, the run in the directory Run computes, which lies beside that of the logbook. With Curves,
//	        its journals have the steps and the epochs, and its legend describes them
//	kept    the run in Run is deleted, but its journals are in Kept, which lies in the directory of the logbook
//	step    Step, Samples, Values
//	epoch   Epoch, Step, Values, LR. These amend what is known of the epoch. Epoch 0 precedes the training
//	state   State. A run that has ended has Step, and perhaps Error; a finished one perhaps Model, and the Epoch of that
//
// Steps and epochs count over all runs. Values are named by the keys of the legend's metrics.
type entry struct {
	T    string  `json:"t"`
	Time float64 `json:"time"` // in seconds since 1970; steps lack it
	At   float64 `json:"at"`   // the seconds that the client has trained for, in all its processes

	Name string `json:"name"`
	PID  int    `json:"pid"`
	Host string `json:"host"`

	Legend *legend.Legend `json:"legend"`

	Run    string `json:"run"`
	Curves bool   `json:"curves"`
	Kept   string `json:"kept"`

	Step    uint64                  `json:"step"`
	Samples uint64                  `json:"samples"`
	Epoch   int                     `json:"epoch"`
	Values  map[string]train.Number `json:"values"`
	LR      *train.Number           `json:"learning_rate"`

	State string `json:"state"`
	Error string `json:"error"`
	Model string `json:"model_sha256"`
}

// The states of a client, and of the run that is shown.
const (
	training    = "training"
	evaluating  = "evaluating" // only of a client
	waiting     = "waiting"    // the script does something else
	finished    = "finished"
	stopped     = "stopped" // with an error, it has failed
	starting    = "starting"
	unreachable = "unreachable"
)

func (e *entry) time() time.Time {
	seconds, fraction := math.Modf(e.Time)
	return time.Unix(int64(seconds), int64(fraction*1e9))
}

// maxLine is the maximum length of an entry, in bytes. A legend may list thousands of layers.
const maxLine = 16 << 20

// A tail reads a logbook while it is being written.
type tail struct {
	path   string
	first  []byte // the first line, which differs for each process of the client
	offset int64  // of the first unread line
}

// next calls each for the entries that were completed since the last call. If the client has begun the logbook again,
// it first calls reset. It skips corrupt lines, and returns their errors.
func (t *tail) next(reset func(), each func(*entry)) error {
	f, err := files.OpenStored(t.path)
	if err != nil {
		return err
	}
	defer f.Close() // only read
	first := make([]byte, len(t.first))
	if _, err := f.ReadAt(first, 0); err != nil || !bytes.Equal(first, t.first) {
		t.first, t.offset = nil, 0
		reset()
	}
	if _, err := f.Seek(t.offset, io.SeekStart); err != nil {
		return err
	}
	var corrupt error
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, maxLine)
	lines.Split(wholeLines)
	for lines.Scan() {
		line := lines.Bytes()
		var e entry
		if err := json.Unmarshal(line, &e); err == nil {
			each(&e)
		} else if corrupt == nil {
			corrupt = fmt.Errorf("%s: the line at byte %d is corrupt: %w", t.path, t.offset, err)
		}
		if t.offset == 0 {
			t.first = bytes.Clone(line)
		}
		t.offset += int64(len(line))
	}
	if err := lines.Err(); err != nil {
		return errors.Join(corrupt, fmt.Errorf("%s: %w", t.path, err))
	}
	return corrupt
}

// wholeLines is a bufio.SplitFunc that keeps the ends of the lines, and leaves an incomplete one unread.
func wholeLines(data []byte, _ bool) (advance int, line []byte, err error) {
	if n := bytes.IndexByte(data, '\n') + 1; n > 0 {
		return n, data[:n], nil
	}
	return 0, nil, nil
}
