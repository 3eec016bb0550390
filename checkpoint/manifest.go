package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
)

const (
	manifestFormat = "dlnode checkpoint"

	// The manifest version determines which files it lists.
	versionPlain   = 1 // job, meta, model, state
	versionData    = 2 // job, data, meta, model, state
	versionIndexed = 3 // job, data if there is any, meta, trained, state

	maxManifest = 64 << 10 // bytes; a manifest has about 900
)

// Hash is a SHA-256; its text form has 64 hex digits.
type Hash [32]byte

// String returns the hash in hexadecimal.
func (h Hash) String() string { return hex.EncodeToString(h[:]) }

// MarshalText implements encoding.TextMarshaler.
func (h Hash) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hash) UnmarshalText(text []byte) error {
	if len(text) != hex.EncodedLen(len(h)) {
		return fmt.Errorf("a SHA-256 digest must have 64 hex digits, got %d", len(text))
	}
	_, err := hex.Decode(h[:], text)
	return err
}

// FileSum is the entry of one file in a manifest.
type FileSum struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"` // bytes
	SHA256 Hash   `json:"sha256"`
}

// Manifest describes the state and the files of a checkpoint. It depends only on the snapshot and has exactly one encoding.
type Manifest struct {
	Format     string    `json:"format"`
	Version    int       `json:"version"`
	Trajectory Hash      `json:"trajectory"` // the run fingerprint
	Transition uint64    `json:"transition"` // the state version
	Step       uint64    `json:"step"`
	Epoch      int       `json:"epoch"`
	Files      []FileSum `json:"files"`

	// Seal is the SHA-256 of this manifest, encoded with a zero Seal. It protects the other fields.
	Seal Hash `json:"seal"`

	whole func() (Manifest, error) // see Whole; set by the Store that has read a manifest that is not whole
}

// Describe returns the manifest of a snapshot. It reads the tensors once and panics as Digest does.
func Describe(s *Snapshot) Manifest {
	return newManifest(s, sumParts(discard{}, parts(s)))
}

// newManifest returns the sealed manifest of a snapshot whose files are known.
func newManifest(s *Snapshot, files []FileSum) Manifest {
	m := Manifest{
		Format: manifestFormat, Version: versionPlain,
		Trajectory: s.Trajectory, Transition: s.Transition, Step: s.Step, Epoch: s.Epoch,
		Files: files,
	}
	if m.find(trainedFile) >= 0 {
		m.Version = versionIndexed
	} else if m.find(dataFile) >= 0 {
		m.Version = versionData
	}
	m.Seal = m.seal()
	return m
}

// find returns the index of a file in Files, or -1.
func (m Manifest) find(name string) int {
	return slices.IndexFunc(m.Files, func(f FileSum) bool { return f.Name == name })
}

// IsWhole reports whether the manifest lists model.safetensors. That of a snapshot with a BaseIndex lists only the trained tensors.
func (m Manifest) IsWhole() bool { return m.Version != versionIndexed }

// Whole returns the manifest that [Describe] returns for the same state. Unless that is m, or [Store.Complete] has stored it, the first
// call verifies the checkpoint in the Store that m came from, and hashes its model. The error then wraps a *Damage if the checkpoint is
// corrupt.
func (m Manifest) Whole() (Manifest, error) {
	switch {
	case m.IsWhole():
		return m, nil
	case m.whole == nil:
		return Manifest{}, errors.New("checkpoint: a manifest that lists only the trained tensors was not read by a Store")
	}
	return m.whole()
}

// Digest returns the digest of the state that the manifest describes. It calls [Manifest.Whole], and returns zero if that fails.
func (m Manifest) Digest() [32]byte {
	whole, err := m.Whole()
	if err != nil {
		return [32]byte{}
	}
	return sha256.Sum256(whole.Encode())
}

// ModelDigest returns the SHA-256 of the file model.safetensors. It calls [Manifest.Whole], and returns zero if that fails.
func (m Manifest) ModelDigest() [32]byte {
	whole, err := m.Whole()
	if i := whole.find(modelFile); err == nil && i >= 0 {
		return whole.Files[i].SHA256
	}
	return [32]byte{}
}

// Bytes returns the total size of the files, including the manifest.
func (m Manifest) Bytes() int64 {
	n := int64(len(m.Encode()))
	for _, f := range m.Files {
		n += f.Size
	}
	return n
}

// blank returns a snapshot with only the fields that are in the manifest.
func (m Manifest) blank() *Snapshot {
	return &Snapshot{Trajectory: m.Trajectory, Transition: m.Transition, Step: m.Step, Epoch: m.Epoch}
}

func (m Manifest) seal() Hash {
	m.Seal = Hash{}
	return sha256.Sum256(m.Encode())
}

// Encode returns the content of manifest.json. Its length does not depend on the digests.
func (m Manifest) Encode() []byte {
	b, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		panic("checkpoint: encode a manifest: " + err.Error())
	}
	return append(b, '\n')
}

// parseManifest decodes a manifest. It fails unless b is exactly what Encode returns.
func parseManifest(b []byte) (Manifest, error) {
	var m Manifest
	if err := json.Unmarshal(b, &m); err != nil {
		return Manifest{}, fmt.Errorf("malformed: %w", err)
	}
	if m.Format != manifestFormat || m.Version < versionPlain || m.Version > versionIndexed {
		return Manifest{}, fmt.Errorf("unsupported format %q version %d; this program reads %q versions %d to %d",
			m.Format, m.Version, manifestFormat, versionPlain, versionIndexed)
	}
	if seal := m.seal(); seal != m.Seal {
		return Manifest{}, fmt.Errorf("digest mismatch: the manifest records %s, but its fields hash to %s", m.Seal, seal)
	}
	if !bytes.Equal(m.Encode(), b) {
		return Manifest{}, errors.New("malformed: not in canonical form")
	}
	return m, m.checkFiles()
}

// checkFiles checks that a manifest lists the files of its version in order, with plausible sizes.
func (m Manifest) checkFiles() error {
	names := []string{jobFile, metaFile, modelFile, stateFile}
	if !m.IsWhole() {
		names = []string{jobFile, metaFile, trainedFile, stateFile}
	}
	if m.Version == versionData || !m.IsWhole() && m.find(dataFile) >= 0 {
		names = slices.Insert(names, 1, dataFile)
	}
	if len(m.Files) != len(names) || m.Epoch < 0 {
		return fmt.Errorf("malformed: invalid file count (%d) or epoch (%d)", len(m.Files), m.Epoch)
	}
	for i, f := range m.Files {
		if f.Name == dataFile && f.Size == 0 {
			return fmt.Errorf("malformed: %s is empty", dataFile)
		}
		if f.Name != names[i] || f.Size < 0 || f.Size > math.MaxInt64/8 {
			return fmt.Errorf("malformed: file %d is %q with %d bytes, expected %q", i, f.Name, f.Size, names[i])
		}
	}
	return nil
}
