// Package pipe lets two processes call each other through one byte stream, such as the standard input and output of ssh. Calls are
// concurrent. Both ends send heartbeats, so each notices a stream that has gone silent.
//
//	frame    kind (1 byte), call number (4), length (4), payload
//	call     the payload is a Request as JSON
//	answer   the payload is that of the Handler, or the text of its error
package pipe

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"

	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/notify"
)

// A Request names a resource, or a part of it. The Handler defines what the other fields mean.
type Request struct {
	Name   string
	Dir    string          `json:",omitempty"`
	Offset int64           `json:",omitempty"`
	Length int             `json:",omitempty"`
	Body   json.RawMessage `json:",omitempty"`
}

// A Handler answers a request. Its context ends with the connection. The remote caller gets the text of its error, and
// whether the error matches fs.ErrNotExist.
type Handler func(context.Context, Request) ([]byte, error)

// ErrLost matches the error of a call whose connection has ended.
var ErrLost = errors.New("the connection is lost")

// The kinds of frames.
const (
	call byte = iota + 1
	answer
	failure
	missing
	heartbeat
)

const (
	headerBytes = 9
	maxPayload  = 1 << 30
	beats       = 5 // heartbeats within the limit of silence
)

type frame struct {
	kind    byte
	number  uint32
	payload []byte
}

// A Conn is one end of a connection. It is safe for concurrent use.
type Conn struct {
	ctx    context.Context
	end    context.CancelCauseFunc
	handle Handler
	out    chan frame

	mu      sync.Mutex
	last    uint32 // number of the last call
	waiting map[uint32]chan frame
}

// Open starts a connection, which ends when the other end sends nothing for the duration silence. Both ends must use
// the same duration. The caller closes the streams after the connection has ended.
func Open(ctx context.Context, r io.Reader, w io.Writer, silence time.Duration, handle Handler) *Conn {
	c := &Conn{handle: handle, out: make(chan frame), waiting: map[uint32]chan frame{}}
	c.ctx, c.end = context.WithCancelCause(ctx)
	watchdog := time.AfterFunc(silence, func() { c.end(fmt.Errorf("no answer for %s", silence)) })
	context.AfterFunc(c.ctx, func() { watchdog.Stop() })
	go func() { c.end(c.receive(bufio.NewReader(watchedReader{r, func() { watchdog.Reset(silence) }}))) }()
	go func() { c.end(c.transmit(w)) }()
	go func() {
		for notify.Wait(c.ctx, nil, silence/beats) {
			c.send(c.ctx, frame{kind: heartbeat})
		}
	}()
	return c
}

// Done is closed when the connection has ended.
func (c *Conn) Done() <-chan struct{} { return c.ctx.Done() }

// Close ends the connection.
func (c *Conn) Close() { c.end(nil) }

// CallLimit is how long a call may take while the connection is alive. A call may queue behind the parts of a copy on a
// slow link.
const CallLimit = 3 * time.Minute

// Call returns the answer to a request. It waits at most for CallLimit.
func (c *Conn) Call(ctx context.Context, r Request) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, CallLimit, fmt.Errorf("no answer within %s; a disk may hang", CallLimit))
	defer cancel()
	return c.Await(ctx, r)
}

// Await returns the answer to a request. Unlike Call, it has no time limit.
func (c *Conn) Await(ctx context.Context, r Request) ([]byte, error) {
	payload, err := json.Marshal(r)
	if err != nil {
		return nil, err
	}
	answers := make(chan frame, 1)
	c.mu.Lock()
	c.last++
	number := c.last
	c.waiting[number] = answers
	c.mu.Unlock()
	defer c.take(number)

	c.send(ctx, frame{call, number, payload})
	select {
	case f := <-answers:
		if f.kind != answer {
			return nil, &remoteError{string(f.payload), f.kind == missing}
		}
		return f.payload, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-c.ctx.Done():
		return nil, fmt.Errorf("%w: %v", ErrLost, context.Cause(c.ctx))
	}
}

// take removes and returns the channel for the answer to a call, or returns nil if nobody waits for that answer.
func (c *Conn) take(number uint32) chan frame {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer delete(c.waiting, number)
	return c.waiting[number]
}

// send drops the frame if ctx or the connection ends first.
func (c *Conn) send(ctx context.Context, f frame) {
	select {
	case c.out <- f:
	case <-ctx.Done():
	case <-c.ctx.Done():
	}
}

func (c *Conn) transmit(w io.Writer) error {
	buffered := bufio.NewWriter(w)
	for {
		select {
		case <-c.ctx.Done():
			return nil
		case f := <-c.out:
			header := binary.BigEndian.AppendUint32([]byte{f.kind}, f.number)
			_, _ = buffered.Write(binary.BigEndian.AppendUint32(header, uint32(len(f.payload)))) // Flush returns the error
			_, _ = buffered.Write(f.payload)
			if err := buffered.Flush(); err != nil {
				return err
			}
		}
	}
}

func (c *Conn) receive(r io.Reader) error {
	for header := make([]byte, headerBytes); c.ctx.Err() == nil; {
		if _, err := io.ReadFull(r, header); err != nil {
			return err
		}
		f, size := frame{kind: header[0], number: binary.BigEndian.Uint32(header[1:])}, binary.BigEndian.Uint32(header[5:])
		if f.kind < call || f.kind > heartbeat || size > maxPayload {
			return fmt.Errorf("another program has written to the stream: %q", header)
		}
		var err error
		if f.payload, err = files.ReadDeclared(r, int(size), []byte{}); err != nil {
			return err
		}
		if f.kind == call {
			go c.serve(f)
		} else if answers := c.take(f.number); answers != nil { // no call has the number of a heartbeat
			answers <- f
		}
	}
	return nil
}

func (c *Conn) serve(f frame) {
	var r Request
	err := json.Unmarshal(f.payload, &r)
	if err == nil {
		f.payload, err = c.handle(c.ctx, r)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		f.kind, f.payload = missing, []byte(err.Error())
	case err != nil:
		f.kind, f.payload = failure, []byte(err.Error())
	default:
		f.kind = answer
	}
	c.send(c.ctx, f)
}

// remoteError is the error of a Handler at the other end.
type remoteError struct {
	text    string
	missing bool
}

func (e *remoteError) Error() string        { return e.text }
func (e *remoteError) Is(target error) bool { return e.missing && target == fs.ErrNotExist }

// watchedReader reports each read that brings bytes, so that a large frame on a slow link does not count as silence.
type watchedReader struct {
	io.Reader
	heard func()
}

func (r watchedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if n > 0 {
		r.heard()
	}
	return n, err
}
