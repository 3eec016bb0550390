package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
)

// blobMagic starts every blob. Its last byte is the format version.
const blobMagic = "dlnode\xf5\x01"

// Marshal serializes a snapshot, with checksums, for transfer to another node:
//
//	magic, 8 bytes │ length of the manifest, 4 bytes LE │ manifest │ job │ data │ meta │ model │ state
//
// It panics as Digest does.
func Marshal(s *Snapshot) []byte {
	ps := parts(s)
	sums := make([]FileSum, len(ps))
	size := int64(0)
	for i, p := range ps {
		sums[i] = FileSum{Name: p.name, Size: p.size}
		size += p.size
	}
	// The length of a manifest does not depend on the digests in it.
	room := len(newManifest(s, sums).Encode())
	start := make([]byte, 0, int64(len(blobMagic)+4+room)+size)
	start = binary.LittleEndian.AppendUint32(append(start, blobMagic...), uint32(room))
	blob := bytes.NewBuffer(start[:len(start)+room])
	for i, p := range ps {
		sums[i], _ = writePart(blob, p) // a buffer never fails
	}
	copy(blob.Bytes()[len(start):], newManifest(s, sums).Encode())
	return blob.Bytes()
}

// Unmarshal is the inverse of Marshal. It verifies all digests and is safe for blobs from untrusted nodes. It allocates at most a
// small multiple of the blob's length, and the snapshot shares no memory with the blob.
func Unmarshal(blob []byte) (*Snapshot, error) {
	m, rest, err := splitBlob(blob)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: unmarshal a blob of %d bytes: %w", len(blob), err)
	}
	s := m.blank()
	for _, f := range m.Files {
		if f.Size > int64(len(rest)) {
			return nil, fmt.Errorf("checkpoint: unmarshal: %s: truncated: %d of %d bytes", f.Name, len(rest), f.Size)
		}
		if err := unmarshalPart(s, f, rest[:f.Size]); err != nil {
			return nil, fmt.Errorf("checkpoint: unmarshal: %s: %w", f.Name, err)
		}
		rest = rest[f.Size:]
	}
	if len(rest) > 0 {
		return nil, fmt.Errorf("checkpoint: unmarshal: %d trailing bytes", len(rest))
	}
	return s, nil
}

// splitBlob returns the manifest of a blob and what follows it.
func splitBlob(blob []byte) (Manifest, []byte, error) {
	rest, ok := bytes.CutPrefix(blob, []byte(blobMagic))
	if !ok || len(rest) < 4 {
		return Manifest{}, nil, errors.New("not a checkpoint, or an unsupported format version")
	}
	n := binary.LittleEndian.Uint32(rest)
	rest = rest[4:]
	if n > maxManifest || int64(n) > int64(len(rest)) {
		return Manifest{}, nil, fmt.Errorf("invalid manifest length %d: %d bytes follow, and the limit is %d", n, len(rest), maxManifest)
	}
	m, err := parseManifest(rest[:n])
	if err != nil {
		return Manifest{}, nil, fmt.Errorf("%s: %w", manifestFile, err)
	}
	return m, rest[n:], nil
}

func unmarshalPart(s *Snapshot, f FileSum, b []byte) error {
	if got := Hash(sha256.Sum256(b)); got != f.SHA256 {
		return errors.New(wrongDigest(got, f.SHA256))
	}
	return readPart(s, f.Name, bytes.NewReader(b), f.Size)
}

// BlobDigest returns the digest and the state version in a blob's manifest. It verifies no other part of the blob.
func BlobDigest(blob []byte) (digest [32]byte, version uint64, err error) {
	m, _, err := splitBlob(blob)
	if err != nil {
		return digest, 0, fmt.Errorf("checkpoint: read the manifest of a blob: %w", err)
	}
	return m.Digest(), m.Transition, nil
}
