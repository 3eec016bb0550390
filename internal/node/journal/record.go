// Package journal writes, reads and merges the nodes' journal.jsonl files, which record what each node did as one JSON object per line.
// Everything that depends on time and machine is stored only there, so that checkpoints depend only on the run and the step.
// docs/design/journal.md describes the format.
//
// A [Tail] reads one journal, and a [Merger] those of all nodes, while they are being written. A [Timeline] holds the whole history.
package journal

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/train/report"
)

// MaxLine is the maximum length of a line, in bytes.
const MaxLine = 1 << 20

// Record is a line of a journal. T is its type, which determines the fields that are set:
//
//	open   a process opened the journal: its first line
//	start  it starts training: Node, Incarnation, Transition and Step of its state, Text (run fingerprint), Job, Epochs, Steps
//	       and Night if the job has periods
//	event  Kind, Text, About, Generation, View, Step, Millis; Run before a start that continues or replaces another run
//	step   the state changed: Transition, Kind, Step, Generation, World, Lo, Hi, Units, Rank, Repeat, Nonfinite, Doubted,
//	       Samples, Millis, Waited, Read, Loss, Watch; for an update also Gradient and Own
//	progress  written every few seconds, also within a step: Activity, Transition, Step
//	missed losses of steps that this node did not take part in, which another node had: Step (the first), Losses, Times. Without
//	       losses: all nodes were asked for those up to Step
//	base   the validation of the initial weights of a fine-tuning: Values, Node (that computed or sent them)
//	epoch  an epoch ended, with its evaluation: Epoch, Step, Samples, LR, Values; Millis, Waited and
//	       Read of the steps of it that this node took part in
//	periods  the scores of periods that the process has not written yet, including those of earlier nights: Periods
//	assessment  the run is finished, and its model was compared with a baseline: Assessment, Transition, Step
//	error  stands for a record that could not be encoded: Text
//	end    the process exited cleanly: Text (reason or error), Transition, Step; if the run is finished, Model, and Epoch if it has restored
//	       the weights of the best one
type Record struct {
	T            string          `json:"t"`
	Time         time.Time       `json:"time"`
	Node         string          `json:"node,omitempty"`
	Incarnation  uint64          `json:"incarnation,omitempty"`
	Kind         string          `json:"kind,omitempty"`
	About        string          `json:"about,omitempty"` // the node that an event concerns
	Text         string          `json:"text,omitempty"`
	Generation   uint64          `json:"generation,omitempty"`
	View         string          `json:"view,omitempty"` // name of the view; the two sides of a network partition can have the same generation
	Run          string          `json:"run,omitempty"`  // fingerprint of the run that the next start extends, or replaces by a fork
	World        int             `json:"world,omitempty"`
	Transition   uint64          `json:"transition"` // state version after the change
	Step         uint64          `json:"step"`
	Round        uint64          `json:"round,omitempty"` // with virtual workers, its steps, up to Step; else 0
	Lo           int             `json:"lo"`              // the node computed microbatches [Lo, Hi); with Round, virtual workers
	Hi           int             `json:"hi"`
	Units        []int           `json:"units,omitempty"`     // the units that this node computed, if they are not a range; Hi-Lo is still their number
	Rank         *int            `json:"rank,omitempty"`      // if units were dealt by their costs; otherwise ranks are in the order of Lo
	Repeat       int             `json:"repeat,omitempty"`    // failed attempts before the successful one
	Nonfinite    int             `json:"nonfinite,omitempty"` // those with a NaN or infinite result
	Doubted      int             `json:"doubted,omitempty"`   // those with a suspected hardware fault
	Samples      uint64          `json:"samples,omitempty"`   // of all nodes
	Millis       float64         `json:"ms,omitempty"`        // duration in milliseconds
	Waited       float64         `json:"data_ms,omitempty"`   // part of Millis spent waiting for samples
	Read         float64         `json:"read_ms,omitempty"`   // time spent loading samples, also in the background
	Loss         *report.Number  `json:"loss,omitempty"`      // mean loss of the step
	Watch        string          `json:"watch,omitempty"`     // checksum of one block of the previous state
	Gradient     string          `json:"gradient,omitempty"`  // sum of the fixed-point gradient over all elements and nodes, mod 2^64
	Own          string          `json:"own,omitempty"`       // this node's part of it
	Losses       []report.Number `json:"losses,omitempty"`
	Times        []int64         `json:"times,omitempty"`         // completion times of the steps, in Unix milliseconds
	Epoch        int             `json:"epoch,omitempty"`         // starting at 1
	RestoredBase bool            `json:"restored_base,omitempty"` // see report.Result
	WithinRound  bool            `json:"within_round,omitempty"`  // see report.Epoch
	LR           *report.Number  `json:"learning_rate,omitempty"` // of the epoch's last step
	Values       []report.Value  `json:"values,omitempty"`        // with names as in job files: "loss", "val_accuracy"

	Job    string `json:"job,omitempty"`          // name of the job
	Epochs int    `json:"epochs,omitempty"`       // of the job
	Steps  uint64 `json:"steps,omitempty"`        // of the job, if it doesn't stop early
	Model  string `json:"model_sha256,omitempty"` // SHA-256 of the final model.safetensors

	PositiveClass string             `json:"positive_class,omitempty"` // see report.Status
	Tokens        bool               `json:"tokens,omitempty"`         // see report.Progress
	Assessment    *report.Assessment `json:"assessment,omitempty"`
	Activity      *report.Activity   `json:"activity,omitempty"`

	Night   *Night          `json:"night,omitempty"`
	Periods []report.Period `json:"periods,omitempty"`

	Number uint64 `json:"n,omitempty"`   // sequence number, starting at 1
	Sum    string `json:"sum,omitempty"` // checksum, chained to that of the previous line; always the last field

	Line   int  `json:"-"` // line number in the file, starting at 1
	Flawed bool `json:"-"` // the checksum doesn't match
}

// EpochValues names the loss and the metrics of an epoch, as in Record.Values.
func EpochValues(scalars []string, e report.Epoch) (all []report.Value) {
	for i, v := range e.Train {
		all = append(all, report.Value{Name: scalars[i], Value: v})
	}
	for i, v := range e.Validation {
		all = append(all, report.Value{Name: "val_" + scalars[i], Value: v})
	}
	return all
}

// Label returns the name under which people see a loss or a metric. It says if an accuracy counts tokens, lest it be taken for the share
// of correct answers.
func Label(name string, tokens bool) string {
	if kind, ok := strings.CutSuffix(name, "accuracy"); ok && tokens {
		return kind + "token_accuracy"
	}
	return name
}

// Labeled returns a copy of values in which each has its [Label].
func Labeled(values []report.Value, tokens bool) (all []report.Value) {
	for _, v := range values {
		all = append(all, report.Value{Name: Label(v.Name, tokens), Value: v.Value})
	}
	return all
}

// IsUpdate reports whether r is the record of a training step, not of an evaluation or the like.
func (r *Record) IsUpdate() bool { return r.T == "step" && r.Kind == string(step.Update) }

// Failure returns the error in an end record, or "" if the process has exited without one.
func (r *Record) Failure() string {
	for _, reason := range []string{"finished", "left", "stopped"} { // the text is the reason followed by the error
		if failure, ok := strings.CutPrefix(r.Text, reason); ok {
			return failure
		}
	}
	return r.Text
}

// SetUnits records the units of work that the node computed, which must be in ascending order.
func SetUnits(r *Record, units []int) {
	r.Units = nil
	if len(units) == 0 {
		r.Hi = r.Lo
		return
	}
	r.Lo, r.Hi = units[0], units[0]+len(units)
	if units[len(units)-1] >= r.Hi {
		r.Units = units
	}
}

// UnitsOf returns the units of work that the node computed. ok is false unless they are in ascending order and less
// than n.
func UnitsOf(r *Record, n int) (units []int, ok bool) {
	if r.Lo < 0 || r.Hi < r.Lo || r.Hi > n {
		return nil, false
	}
	if r.Units != nil {
		ascend := slices.IsSorted(r.Units) && len(slices.Compact(slices.Clone(r.Units))) == len(r.Units)
		return r.Units, ascend && len(r.Units) > 0 && r.Units[0] >= 0 && r.Units[len(r.Units)-1] < n
	}
	for unit := r.Lo; unit < r.Hi; unit++ {
		units = append(units, unit)
	}
	return units, true
}

// Took returns Millis as a duration.
func (r *Record) Took() time.Duration { return time.Duration(r.Millis * float64(time.Millisecond)) }

// maxRound limits the time and memory that a corrupt line can cost. No job has such long rounds.
const maxRound = 1 << 20

// UpdateSteps returns the number of steps, up to Step, that the record of an update stands for.
func (r *Record) UpdateSteps() uint64 { return min(max(r.Round, 1), r.Step, maxRound) }

// seal is the number of a line and the first 8 bytes of
//
//	SHA-256(sum of the line before, 8 bytes │ the line up to its own sum)
//
// which detects lines that were changed, removed, inserted or moved. It is not a signature: anyone can recompute the checksums of the whole
// file. dlnode replay detects that by recomputing the run.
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
