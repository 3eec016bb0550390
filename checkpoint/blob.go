package checkpoint

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/dlnode/dlnode/internal/format/tensorfile"
)

// blobMagic starts every blob. Its last byte is the format version.
const blobMagic = "dlnode\xf5\x01"

// Marshal serializes a snapshot, with checksums, for transfer to another node:
//
//	magic, 8 bytes │ length of the manifest, 4 bytes LE │ manifest │ job │ data │ meta │ model │ state
//
// It panics as Digest does.
func Marshal(s *Snapshot) []byte { return slices.Concat(marshalPieces(s)...) }

// marshalPieces returns the result of Marshal as a sequence of slices. They share their memory with the snapshot.
func marshalPieces(s *Snapshot) [][]byte {
	manifest := Describe(s).Encode()
	pieces := [][]byte{binary.LittleEndian.AppendUint32([]byte(blobMagic), uint32(len(manifest))), manifest}
	for _, p := range parts(s) {
		pieces = append(pieces, p.content.Pieces()...)
	}
	return pieces
}

// Unmarshal is the inverse of Marshal. It verifies all digests and is safe for blobs from untrusted nodes. It allocates at most a
// small multiple of the blob's length, and the snapshot shares no memory with the blob.
func Unmarshal(blob []byte) (*Snapshot, error) {
	r := bytes.NewReader(blob)
	s, err := unmarshalFrom(r, int64(len(blob)))
	if err == nil && r.Len() > 0 {
		return nil, fmt.Errorf("checkpoint: unmarshal: %d trailing bytes", r.Len())
	}
	return s, err
}

// unmarshalFrom is like Unmarshal for a blob of at most limit bytes at the start of r. It never has the blob itself in memory.
func unmarshalFrom(r io.Reader, limit int64) (*Snapshot, error) {
	rest := &io.LimitedReader{R: r, N: limit}
	m, err := readBlobHead(rest)
	if err != nil {
		return nil, fmt.Errorf("checkpoint: unmarshal: %w", err)
	}
	s := m.blank()
	for _, f := range m.Files {
		if f.Size > rest.N {
			return nil, fmt.Errorf("checkpoint: unmarshal: %s: truncated: %d of %d bytes", f.Name, rest.N, f.Size)
		}
		if err := unmarshalPart(s, f, io.LimitReader(rest, f.Size)); err != nil {
			return nil, fmt.Errorf("checkpoint: unmarshal: %s: %w", f.Name, err)
		}
	}
	return s, nil
}

// readBlobHead reads a blob up to the end of its manifest.
func readBlobHead(r *io.LimitedReader) (Manifest, error) {
	head, err := readAll(r, min(r.N, int64(len(blobMagic)+4)))
	if err != nil {
		return Manifest{}, err
	}
	length, ok := bytes.CutPrefix(head, []byte(blobMagic))
	if !ok || len(length) < 4 {
		return Manifest{}, errors.New("not a checkpoint, or an unsupported format version")
	}
	n := int64(binary.LittleEndian.Uint32(length))
	if n > min(maxManifest, r.N) {
		return Manifest{}, fmt.Errorf("invalid manifest length %d: %d bytes follow, and the limit is %d", n, r.N, maxManifest)
	}
	b, err := readAll(r, n)
	if err != nil {
		return Manifest{}, err
	}
	m, err := parseManifest(b)
	if err != nil {
		return Manifest{}, fmt.Errorf("%s: %w", manifestFile, err)
	}
	if !m.IsWhole() {
		return Manifest{}, fmt.Errorf("%s: it does not list %s", manifestFile, modelFile)
	}
	return m, nil
}

// unmarshalPart reads a file into the snapshot. A digest mismatch has precedence over a decoding error, which it probably caused.
func unmarshalPart(s *Snapshot, f FileSum, r io.Reader) error {
	h := sha256.New()
	decoded := readPart(s, tensorfile.Decoder{}, f.Name, io.TeeReader(r, h), f.Size)
	if _, err := io.Copy(h, r); err != nil {
		return err
	}
	if got := Hash(h.Sum(nil)); got != f.SHA256 {
		return errors.New(wrongDigest(got, f.SHA256))
	}
	return decoded
}
