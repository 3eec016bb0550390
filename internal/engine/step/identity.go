package step

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/compute/numerics"
	"github.com/dlnode/dlnode/job"
)

// Identity holds the inputs of a run fingerprint, so that two nodes whose fingerprints
// differ can say why. Nodes send it as JSON.
type Identity struct {
	Numerics int
	Job      []byte // canonical, see job.Job.Canonical
	Data     [32]byte
	Outline  dataset.Outline // of the data: number of samples, classes, first samples, ...
	Meaning  [32]byte        // SHA-256 of the preprocessing and the names of the classes
	Start    [32]byte        // digest of the starting state
	Origin   Origin          `json:",omitempty"` // of the starting state; empty from a release that can't adopt a fork
}

// Identity returns the inputs of the task's run fingerprint.
func (t *Task) Identity() Identity {
	return Identity{
		Numerics: numerics.Of(t.Job.Numerics), Job: t.canonical, Data: t.dataFingerprint, Outline: dataset.OutlineOf(t.AllData),
		Meaning: sha256.Sum256(t.preprocessing), Start: t.startDigest, Origin: t.origin(),
	}
}

// Fingerprint returns the run fingerprint.
func (id Identity) Fingerprint() [32]byte {
	h := sha256.New()
	fmt.Fprintf(h, "dlnode trajectory\nnumerics %d\n", id.Numerics)
	_ = binary.Write(h, binary.LittleEndian, uint64(len(id.Job))) // a hash never fails
	h.Write(id.Job)
	h.Write(id.Data[:])
	h.Write(id.Start[:])
	return [32]byte(h.Sum(nil))
}

// Origin says where a starting state comes from.
type Origin string

const (
	initialized Origin = "initial"
	forked      Origin = "checkpoint"
)

func (t *Task) origin() Origin {
	if t.from != nil {
		return forked
	}
	return initialized
}

// MayAdopt reports whether this run, if it has not begun, could be the other one: that is a fork, and this one differs in
// nothing but that.
func (id Identity) MayAdopt(fork Identity) bool {
	return fork.Origin == forked && id.Origin == initialized && id.Numerics == fork.Numerics && bytes.Equal(id.Job, fork.Job) && id.Data == fork.Data && id.Meaning == fork.Meaning
}

// Differences lists what differs between two runs, for people. here and there name the two nodes.
func (id Identity) Differences(here, there string, other Identity) []string {
	var diff []string
	if id.Numerics != other.Numerics {
		older := there
		if id.Numerics < other.Numerics {
			older = here
		}
		diff = append(diff, fmt.Sprintf("numerics: version %d on %s, %d on %s (the run of %s was begun by an older release of dlnode)", id.Numerics, here, other.Numerics, there, older))
	}
	for _, d := range job.Diff(id.Job, other.Job) {
		if !strings.HasPrefix(d, "numerics: ") {
			diff = append(diff, d)
		}
	}
	if id.Data != other.Data {
		diff = append(diff, id.Outline.Differences(here, there, other.Outline)...)
	}
	if id.Meaning != other.Meaning {
		diff = append(diff, fmt.Sprintf("data: names of classes, or how raw input becomes numbers: %x on %s, %x on %s", id.Meaning[:4], here, other.Meaning[:4], there))
	}
	if len(diff) == 0 && id.Start != other.Start {
		diff = append(diff, differentStart(id.Job))
	}
	if len(diff) == 0 {
		diff = append(diff, "starting state: the weights differ")
	}
	return diff
}

// differentStart says why two runs of a job start from other states.
func differentStart(canonical []byte) string {
	var j struct{ Weights *struct{} }
	if json.Unmarshal(canonical, &j) == nil && j.Weights != nil {
		return "starting state: the files of weights.from have other weights, or one run was forked from a checkpoint"
	}
	return "starting state: one run was forked from a checkpoint that the other was not"
}
