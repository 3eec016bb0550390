package tuner

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/dlnode/dlnode/internal/family"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/bridge"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/tune"
)

// Origin is what a search depends on beside its file.
type Origin struct {
	Numerics int    `json:"numerics"`    // version with which it started, and which it keeps
	Data     string `json:"data_sha256"` // fingerprint of the data of its first trial

	// Run is the run fingerprint of its first trial. All trials read the same files, so it covers their initial
	// weights. It is empty in the searches of earlier releases, and if that trial can't be built.
	Run string `json:"run,omitempty"`
	// Base is a hash of the published model that the trials start from, with its system prompt. Unlike Run, it stays
	// the same if that model is renamed.
	Base string `json:"base_sha256,omitempty"`

	// Kept has the values of the trials from before the ranges were last edited, by their number. It has nil for
	// a trial that had not begun.
	Kept []tune.Values `json:"kept,omitempty"`

	// Parts binds all trials to the parts that a table with periods had when the search started: see dataset.Env.
	Parts json.RawMessage `json:"parts,omitempty"`
}

// Origin returns that of the search in the directory, and the zero value if there is none yet.
func (d Dir) Origin() (Origin, error) {
	return files.ReadOptionalJSON[Origin](rundir.Search(d).Origin())
}

func (o Origin) exists() bool { return o.Data != "" }

// NumKept returns the number of trials that the search has kept from before its ranges were edited.
func (o Origin) NumKept() (n int) {
	for _, v := range o.Kept {
		if v != nil {
			n++
		}
	}
	return n
}

// applyTo makes a search that was parsed from its file continue as it began.
func (o Origin) applyTo(s *tune.Search) {
	s.Pin(o.Numerics)
	bridge.Of(s).Fixed = o.Kept
}

// label returns a text that is equal for equal origins. For an origin of an earlier release, it is the text by which
// the workers of that release recognize each other.
func (o Origin) label() string {
	text := fmt.Sprintf("{Numerics:%d Data:%s}", o.Numerics, o.Data)
	if o.Run != "" || o.Kept != nil {
		text += fmt.Sprint(o.Run, o.Kept) // package fmt sorts the keys of a map
	}
	return text
}

// changed returns the error that an input of the search in the directory has changed.
func (d Dir) changed(input string) error {
	return MismatchError{fmt.Errorf("tune: %s has changed since the search in %s started; "+
		"undo the change, or start a new search with %s", input, d, d.another())}
}

// sameStart reports whether the first trials of two origins start from the same state, as far as both record that.
func (o Origin) sameStart(other Origin) bool {
	unknown := o.Run == "" || other.Run == ""
	sameBase := o.Base != "" && o.Base == other.Base
	return unknown || o.Run == other.Run || sameBase
}

// identifyRun sets Run and Base of an origin from the job of the first trial.
func (d *searchData) identifyRun(ctx context.Context, o *Origin, j *job.Job) error {
	t, err := d.build(ctx, j)
	if err == nil && t.LacksWeights() {
		t, err = run.LoadWeights(t)
	}
	if errors.As(err, new(buildError)) || errors.As(err, new(*memlimit.Error)) {
		return nil // the error becomes the result of the trial
	}
	if err != nil {
		return err
	}
	o.Run = fmt.Sprintf("%x", t.Trajectory)
	base, err := family.OriginOf(&t.Job.Maths) // it fails for a job without a base
	if err == nil && base.Digest != "" {
		o.Base = fmt.Sprintf("%x", sha256.Sum256([]byte(base.Digest+base.System)))
	}
	return nil
}

// initialWeightsOf names the source of a job's initial weights, for messages.
func initialWeightsOf(j *job.Job) string {
	switch {
	case j.Pretrained != nil:
		return "the base " + j.Pretrained.From
	case j.Weights != nil:
		return "the content of " + j.Weights.From
	}
	return "the initial state of the first trial"
}
