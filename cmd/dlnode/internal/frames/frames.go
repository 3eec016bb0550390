// Package frames is the Go side of the Python package dlnode.sklearn. It writes the first jobs for a data frame, and
// predicts the rows of other frames.
//
// Python sends requests through a pipe, and each gets one reply. Both are messages of several parts, the first of which
// is JSON. All numbers are little-endian:
//
//	number of parts, 8 bytes │ length of a part, 8 bytes │ the part │ length │ part │ …
//
//	do       further parts of the request   further parts of the reply
//	jobs     the columns of a frame         none
//	read     none                           the model of a run
//	load     models                         none
//	predict  the columns of a frame         the mean outputs of the loaded models, as rows of float64
//
// Both sides ship in one wheel, so the protocol may change. The models are stored in pickles, and must stay readable.
package frames

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"runtime/debug"

	"github.com/dlnode/dlnode/internal/run"
)

type request struct {
	Do    string
	Frame frame
	Path  string // the run to read, or the directory for the jobs

	Task     string   // as in dlnode init --task
	Labels   []string // what the values 0, 1, 2 and so on of the target stand for; none for a regression
	Seeds    []uint64 // one for each job
	Epochs   int      // 0 leaves them to the first job
	Weighted bool     // the frame ends with the target and the sample weights, and not with the target alone
}

type reply struct {
	Error    string   `json:"error,omitempty"`
	IsSystem bool     `json:"is_system,omitempty"` // the error is one of the file system, and not of the request
	Warnings []string `json:"warnings,omitempty"`
	Notes    []string `json:"notes,omitempty"`

	Columns []string `json:"columns,omitempty"` // the names by which the models know the features
	Classes []string `json:"classes,omitempty"` // in the order of the outputs; none for a regression
	// The labels that the run's table has declared. Without them, the classes are its values.
	Labels []string `json:"labels,omitempty"`

	parts [][]byte
}

// Answer replies to requests until the input ends. A request that fails gets its error as the reply.
func Answer(ctx context.Context, loader run.Loader, in io.Reader, out io.Writer) error {
	s := session{loader: loader}
	r, w := bufio.NewReader(in), bufio.NewWriter(out)
	for {
		if _, err := r.Peek(1); err == io.EOF {
			return nil
		}
		parts, err := readMessage(r)
		if err != nil {
			return fmt.Errorf("reading a request: %w", err)
		}
		answer, err := s.handle(ctx, parts)
		if err != nil {
			answer = reply{Columns: answer.Columns, Error: err.Error(), IsSystem: errors.As(err, new(*fs.PathError))}
		}
		if err := writeMessage(w, answer, answer.parts); err != nil {
			return fmt.Errorf("writing a reply: %w", err)
		}
	}
}

type session struct {
	loader run.Loader
	models ensemble // of the last request to load
}

func (s *session) handle(ctx context.Context, parts [][]byte) (_ reply, err error) {
	var r request
	if err := json.Unmarshal(parts[0], &r); err != nil {
		return reply{}, err
	}
	if err := r.Frame.attach(parts[1:]); err != nil {
		return reply{}, err
	}
	switch r.Do {
	case "jobs":
		defer debug.FreeOSMemory() // this process waits while others train
		return writeJobs(ctx, r)
	case "read":
		return readModel(s.loader, r.Path)
	case "load":
		s.models, err = loadModels(parts[1:])
		return reply{}, err
	case "predict":
		return s.models.predict(ctx, r.Frame)
	}
	return reply{}, fmt.Errorf("unknown request %q", r.Do)
}

// readMessage returns at least one part. It allocates only for bytes that have arrived.
func readMessage(r io.Reader) (parts [][]byte, err error) {
	var count, length int64
	if err := binary.Read(r, binary.LittleEndian, &count); err != nil {
		return nil, err
	}
	if count < 1 {
		return nil, errors.New("the message is empty")
	}
	for range count {
		if err := binary.Read(r, binary.LittleEndian, &length); err != nil {
			return nil, err
		}
		var part bytes.Buffer
		if _, err := io.CopyN(&part, r, length); err != nil {
			return nil, err
		}
		parts = append(parts, part.Bytes())
	}
	return parts, nil
}

func writeMessage(w *bufio.Writer, head any, parts [][]byte) error {
	text, err := json.Marshal(head)
	if err != nil {
		return err
	}
	w.Write(binary.LittleEndian.AppendUint64(nil, uint64(1+len(parts)))) // Flush returns the first error
	for _, part := range append([][]byte{text}, parts...) {
		w.Write(binary.LittleEndian.AppendUint64(nil, uint64(len(part))))
		w.Write(part)
	}
	return w.Flush()
}
