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
	versionPlain = 1 // job, meta, model, state
	versionData  = 2 // job, data, meta, model, state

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
	if len(s.Data) > 0 {
		m.Version = versionData
	}
	m.Seal = m.seal()
	return m
}

// Digest returns the digest of the state that the manifest describes.
func (m Manifest) Digest() [32]byte { return sha256.Sum256(m.Encode()) }

// ModelDigest returns the SHA-256 of the file model.safetensors.
func (m Manifest) ModelDigest() [32]byte {
	for _, f := range m.Files {
		if f.Name == modelFile {
			return f.SHA256
		}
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
	if m.Format != manifestFormat || m.Version < versionPlain || m.Version > versionData {
		return Manifest{}, fmt.Errorf("unsupported format %q version %d; this program reads %q versions %d to %d",
			m.Format, m.Version, manifestFormat, versionPlain, versionData)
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
	if m.Version == versionData {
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
