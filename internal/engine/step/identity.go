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
	"github.com/dlnode/dlnode/internal/data/supply"
	"github.com/dlnode/dlnode/job"
)

// Identity holds the inputs of a run fingerprint, so that two nodes with different fingerprints can report why. Nodes send it as JSON.
type Identity struct {
	Numerics int             // the numerics version
	Job      []byte          // see job.Job.Canonical
	Data     [32]byte        // fingerprint of the training and validation sets
	Outline  dataset.Outline // summary of the data: number of samples, classes, first samples, ...
	Meaning  [32]byte        // SHA-256 of the preprocessing and the class names
	Start    [32]byte        // digest of the initial state
	Origin   Origin          `json:",omitempty"` // of the initial state; empty from a release that can't adopt a fork

	Parts [32]byte `json:",omitzero"` // identifies the files that the run is bound to, if any

	Night supply.Night `json:",omitzero"` // of a job with periods
}

// Identity returns the inputs of the task's run fingerprint.
func (t *Task) Identity() Identity {
	return Identity{
		Numerics: numerics.Of(t.Job.Numerics), Job: t.canonical, Data: t.dataFingerprint, Outline: dataset.OutlineOf(t.AllData),
		Meaning: sha256.Sum256(t.preprocessing), Start: t.startDigest, Origin: t.origin(), Parts: t.Supply.Digest,
		Night: t.Night(),
	}
}

// HasOtherParts reports whether two runs have the same job, but have found other parts in its folder.
func (id Identity) HasOtherParts(other Identity) bool {
	return id.Parts != other.Parts && id.Numerics == other.Numerics && bytes.Equal(id.Job, other.Job)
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

// Origin is the source of an initial state: random initialization or a checkpoint.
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

// IsForked reports whether the run starts from a checkpoint.
func (id Identity) IsForked() bool { return id.Origin == forked }

// MayAdopt reports whether this run, if it has not started yet, may adopt the initial state of fork. That must be a forked run, and this
// one must differ from it only in not being forked. A fork keeps the preprocessing of its checkpoint, so data that was preprocessed
// differently can be compared only after it has been read again.
func (id Identity) MayAdopt(fork Identity) bool {
	mayMatch := id.Data == fork.Data
	if id.Meaning != fork.Meaning {
		mayMatch = !numerics.RefitPreprocessing.In(id.Numerics)
	}
	return fork.Origin == forked && id.Origin == initialized && id.Numerics == fork.Numerics && bytes.Equal(id.Job, fork.Job) && mayMatch
}

// Differences describes for the user how two runs differ. here and there are the names of the two nodes.
func (id Identity) Differences(here, there string, other Identity) []string {
	var diff []string
	if id.Numerics != other.Numerics {
		older := there
		if id.Numerics < other.Numerics {
			older = here
		}
		diff = append(diff, fmt.Sprintf("numerics: version %d on %s, %d on %s (the run on %s was started by an older release of dlnode)", id.Numerics, here, other.Numerics, there, older))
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
		diff = append(diff, fmt.Sprintf("data: class names or input preprocessing: %x on %s, %x on %s", id.Meaning[:4], here, other.Meaning[:4], there))
	}
	if len(diff) == 0 && id.Start != other.Start {
		diff = append(diff, differentStart(id.Job))
	}
	if len(diff) == 0 {
		diff = append(diff, "initial state: the weights differ")
	}
	return diff
}

// differentStart explains why two runs of one job have different initial states.
func differentStart(canonical []byte) string {
	var j struct{ Weights *struct{} }
	if json.Unmarshal(canonical, &j) == nil && j.Weights != nil {
		return "initial state: the weights.from files differ, or one run was forked from a checkpoint"
	}
	return "initial state: only one run was forked, or the runs were forked from different checkpoints, " +
		"or only one of these has its run's ledger.bin (start a node without --fork to take the state of the others)"
}
