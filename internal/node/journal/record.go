// Package journal writes and reads a node's journal.jsonl: what the node did, one JSON object per
// line. Everything that depends on time and place stands there, and only there; checkpoints are
// functions of the run and the step. docs/reference/journal.md describes the format.
package journal

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/dlnode/dlnode/train/report"
)

// FileName is the name of the journal in a node's directory.
const FileName = "journal.jsonl"

// MaxLine is the largest length of a line, in bytes.
const MaxLine = 1 << 20

// Record is a line of a journal. T says what it records, and which fields are used:
//
//	open   a process opened the journal: its first line
//	start  it begins to train: Node, Incarnation, Transition and Step of its state, Text (run fingerprint), Job, Epochs, Steps
//	event  Kind, Text, About, Generation, View, Step, Millis; Run before a start that continues or replaces another run
//	step   the state changed: Transition, Kind, Step, Generation, World, Lo, Hi, Repeat, Nonfinite, Doubted,
//	       Samples, Millis, Waited, Read, Loss, Watch; for an update also Gradient and Own
//	missed losses of steps that this node did not take part in, which another node had: Step (the first), Losses, Times. Without
//	       losses: all nodes were asked for those up to Step
//	epoch  an epoch ended, with its evaluation: Epoch, Step, Samples, LR, Values; Millis, Waited and
//	       Read of the steps of it that this node took part in
//	end    the process ended in order: Text (reason or error), Transition, Step; if the run is finished, Model, and Epoch if it has restored
//	       the weights of the best one
type Record struct {
	T           string          `json:"t"`
	Time        time.Time       `json:"time"`
	Node        string          `json:"node,omitempty"`
	Incarnation uint64          `json:"incarnation,omitempty"`
	Kind        string          `json:"kind,omitempty"`
	About       string          `json:"about,omitempty"` // another node
	Text        string          `json:"text,omitempty"`
	Generation  uint64          `json:"generation,omitempty"`
	View        string          `json:"view,omitempty"` // its name: two parts of a cut network may have views of one generation
	Run         string          `json:"run,omitempty"`  // fingerprint of a run that the next start continues with another end, or replaces by a fork
	World       int             `json:"world,omitempty"`
	Transition  uint64          `json:"transition"` // state version after the change
	Step        uint64          `json:"step"`
	Round       uint64          `json:"round,omitempty"` // in an update with sync, the number of its steps, up to Step; else 0
	Lo          int             `json:"lo"`              // the node computed microbatches [Lo, Hi); with Round, virtual workers
	Hi          int             `json:"hi"`
	Repeat      int             `json:"repeat,omitempty"`    // attempts before the successful one
	Nonfinite   int             `json:"nonfinite,omitempty"` // of these: with a result that was not finite
	Doubted     int             `json:"doubted,omitempty"`   // of these: with a suspected hardware fault
	Samples     uint64          `json:"samples,omitempty"`   // of all nodes
	Millis      float64         `json:"ms,omitempty"`        // duration
	Waited      float64         `json:"data_ms,omitempty"`   // part of Millis spent waiting for samples
	Read        float64         `json:"read_ms,omitempty"`   // time spent loading samples, also in the background
	Loss        *report.Number  `json:"loss,omitempty"`      // mean of the step
	Watch       string          `json:"watch,omitempty"`     // step.WatchSum of the state before
	Gradient    string          `json:"gradient,omitempty"`  // sum of the gradient's integers over all nodes, mod 2^64
	Own         string          `json:"own,omitempty"`       // this node's part of it
	Losses      []report.Number `json:"losses,omitempty"`
	Times       []int64         `json:"times,omitempty"`         // of the steps, in milliseconds since 1970
	Epoch       int             `json:"epoch,omitempty"`         // from 1
	WithinRound bool            `json:"within_round,omitempty"`  // see step.Epoch
	LR          *report.Number  `json:"learning_rate,omitempty"` // of the epoch's last step
	Values      []report.Value  `json:"values,omitempty"`        // with names as in job files: "loss", "val_accuracy"

	Job    string `json:"job,omitempty"`          // name of the job
	Epochs int    `json:"epochs,omitempty"`       // of the job
	Steps  uint64 `json:"steps,omitempty"`        // of the job, if it doesn't stop early
	Model  string `json:"model_sha256,omitempty"` // of the final model.safetensors

	Number uint64 `json:"n,omitempty"`   // of the line, from 1; see seal
	Sum    string `json:"sum,omitempty"` // see seal; always the last field

	Line   int  `json:"-"` // of the file, from 1
	Flawed bool `json:"-"` // the checksum doesn't match
}

// maxRound limits the time and memory that a corrupt line can cost. No job has such long rounds.
const maxRound = 1 << 16

// UpdateSteps returns the number of steps, up to Step, that the record of an update stands for.
func (r *Record) UpdateSteps() uint64 { return min(max(r.Round, 1), r.Step, maxRound) }

// seal is the number of a line and the first 8 bytes of
//
//	SHA-256(sum of the line before, 8 bytes │ the line up to its own sum)
//
// so that lines that were changed, removed, inserted or moved are found. It is no signature: a
// forger can compute new sums for the whole file, which dlnode replay finds by recomputing the run.
type seal struct {
	number uint64
	sum    [8]byte
}

// next returns the seal of the next line. body is the line up to its sum.
func (s seal) next(body []byte) seal {
	h := sha256.New()
	h.Write(s.sum[:])
	h.Write(body)
	return seal{s.number + 1, [8]byte(h.Sum(nil))}
}

const (
	sumField = `,"sum":"`
	sumLen   = len(sumField) + 16 + len(`"}`)
)

// cutSum splits a line into its body and its sum. ok is false if it has no sum.
func cutSum(line []byte) (body []byte, sum [8]byte, ok bool) {
	n := len(line) - sumLen
	if n < 0 || !bytes.HasPrefix(line[n:], []byte(sumField)) || !bytes.HasSuffix(line, []byte(`"}`)) {
		return line, sum, false
	}
	text := line[n+len(sumField) : len(line)-2]
	_, err := hex.Decode(sum[:], text)
	return line[:n], sum, err == nil && bytes.Equal(text, bytes.ToLower(text))
}
