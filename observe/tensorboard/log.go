package tensorboard

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/observe/tensorboard/internal/eventpb"
)

// log is the event files of a directory, which TensorBoard shows as one run. An event has one value.
//
// Each process writes its own file: that of a killed process can't be appended to, since TensorBoard may have read part of its last record.
// Within a tag, steps only increase, because TensorBoard discards events when it sees an earlier step. To remove events, the remaining ones
// are rewritten to a file that starts with a SessionLog.START, and the old files are deleted.
//
// Events stay in memory until a flush has written them, so a disk that is full for a while leaves no gap.
type log struct {
	dir    string
	file   *os.File // nil before the first flush of this process
	unsent []byte   // records to write; after a failed flush, it may start within a record
	newest int64    // time in the name of the newest file, in seconds
	last   map[string]int64
	losses map[int64]float32 // values of epochLoss, which reveal a recomputed epoch
}

// checker reports whether to keep an event. It receives all events of a log in order.
type checker func(event) bool

const (
	filePrefix = rundir.EventFilePrefix
	draftName  = "rewriting"
	maxUnsent  = 1 << 16 // bytes at which a rewrite flushes
)

// openLog reads the event files of a directory, and removes the events that a checker rejects. newChecker is called for each pass over
// them.
func openLog(dir string, newChecker func() checker) (*log, error) {
	l := &log{dir: dir}
	paths, err := l.current()
	if err != nil {
		return nil, err
	}
	rejected := false
	err = l.filter(paths, newChecker(), func(_ event, _ []byte, keep bool) error {
		rejected = rejected || !keep
		return nil
	})
	if err == nil && rejected {
		err = l.rewrite(paths, newChecker())
	}
	return l, err
}

// current returns the event files by age. It deletes those that a later file has replaced, which a killed process can leave behind.
func (l *log) current() ([]string, error) {
	paths, err := filepath.Glob(filepath.Join(l.dir, filePrefix+"*"))
	if err != nil {
		return nil, err
	}
	slices.Sort(paths)
	for i, f := range slices.Backward(paths) {
		text, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(f), filePrefix), ".")
		if at, err := strconv.ParseInt(text, 10, 64); err == nil {
			l.newest = max(l.newest, at)
		}
		starts := false
		if err := readEvents(f, func(e event, _ []byte) error {
			starts = e.starts
			return errStop
		}); err != nil {
			return nil, err
		}
		if starts {
			return paths[i:], removeAll(paths[:i])
		}
	}
	return paths, nil
}

// filter reads all events from the start, and passes each to f with the result of keep.
func (l *log) filter(paths []string, check checker, f func(e event, message []byte, keep bool) error) error {
	l.last, l.losses = map[string]int64{}, map[int64]float32{}
	for _, file := range paths {
		if err := readEvents(file, func(e event, message []byte) error { return f(e, message, l.keep(e, check)) }); err != nil {
			return err
		}
	}
	return nil
}

// keep reports whether to keep an event, and records it if so.
func (l *log) keep(e event, check checker) bool {
	if e.starts || e.tag == "" {
		return true
	}
	if !check(e) || l.has(e.tag, e.step) {
		return false
	}
	l.note(e)
	return true
}

func (l *log) note(e event) {
	l.last[e.tag] = e.step
	if e.tag == epochLoss {
		l.losses[e.step] = e.scalar
	}
}

// has reports whether the log has a step of a tag, or a later one.
func (l *log) has(tag string, step int64) bool {
	last, ok := l.last[tag]
	return ok && step <= last
}

// rewrite replaces the files by one file with the events to keep.
func (l *log) rewrite(paths []string, check checker) error {
	draft := filepath.Join(l.dir, draftName)
	if err := l.create(draft); err != nil {
		return err
	}
	l.write(encode(&eventpb.Event{SessionLog: &eventpb.SessionLog{Status: sessionStart}}))
	err := l.filter(paths, check, func(e event, message []byte, keep bool) error {
		if keep && !e.starts {
			l.write(message)
		}
		if len(l.unsent) < maxUnsent {
			return nil
		}
		return l.flush()
	})
	if err = errors.Join(err, l.close()); err != nil {
		return err
	}
	if err := files.Rename(draft, l.nextPath()); err != nil {
		return err
	}
	return removeAll(paths)
}

// add adds a value, unless the log has it.
func (l *log) add(at, step int64, tag string, v *eventpb.Value) {
	if !l.has(tag, step) {
		e := eventOf(at, step, v)
		l.note(contentOf(e))
		l.write(encode(e))
	}
}

func (l *log) addScalar(at, step int64, tag string, x float64) { l.add(at, step, tag, scalar(tag, x)) }

// nextPath returns a path that sorts after those of all other files.
func (l *log) nextPath() string {
	l.newest = max(l.newest+1, time.Now().Unix())
	return filepath.Join(l.dir, fmt.Sprintf("%s%010d.dlnode.%d", filePrefix, l.newest, os.Getpid()))
}

// create opens a new file, and puts its version before the unsent records.
func (l *log) create(path string) (err error) {
	if err := os.MkdirAll(l.dir, 0o777); err != nil {
		return err
	}
	if l.file, err = files.OpenStoredFile(path, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o666); err != nil {
		return err
	}
	version := &eventpb.Event{WallTime: seconds(time.Now().UnixMilli()), FileVersion: []byte(fileVersion)}
	l.unsent = append(appendRecord(nil, encode(version)), l.unsent...)
	return nil
}

func (l *log) write(event []byte) { l.unsent = appendRecord(l.unsent, event) }

// flush writes the unsent records. After an error, the next call continues with the byte at which it failed.
func (l *log) flush() error {
	if len(l.unsent) == 0 {
		return nil
	}
	if l.file == nil {
		if err := l.create(l.nextPath()); err != nil {
			return err
		}
	}
	n, err := l.file.Write(l.unsent)
	l.unsent = l.unsent[n:]
	return err
}

// close ends the file, and drops what it can't write. The next event begins another file.
func (l *log) close() error {
	err := l.flush()
	if l.file != nil {
		err = errors.Join(err, l.file.Close())
	}
	l.file, l.unsent = nil, nil
	return err
}

var errStop = errors.New("enough events were read")

// readEvents calls f for each event of a file after the first, which is its version. f may end that with errStop. message is valid
// until f returns.
func readEvents(path string, f func(e event, message []byte) error) error {
	file, err := files.OpenStored(path)
	if err != nil {
		return err
	}
	defer file.Close() // only read
	in := bufio.NewReaderSize(file, 1<<16)
	var memory []byte
	for first := true; ; first = false {
		message, err := readRecord(in, &memory)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if first {
			continue
		}
		if err := f(parseEvent(message), message); errors.Is(err, errStop) {
			return nil
		} else if err != nil {
			return err
		}
	}
}

func removeAll(paths []string) (err error) {
	for _, f := range paths {
		err = errors.Join(err, files.IgnoreBusy(files.Remove(f))) // TensorBoard may be reading it; current tries again
	}
	return err
}
