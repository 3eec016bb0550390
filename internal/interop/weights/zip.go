package weights

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
)

// member is a file in a zip archive.
type member struct {
	*zip.File
	plain *io.SectionReader // its bytes, if they are not compressed
}

const (
	maxGrowth = 100      // maximum compression ratio of a member that is larger than bombBytes
	bombBytes = 64 << 20 // weights look random and hardly compress
)

// openMember validates the sizes that the archive declares for a member. It decompresses nothing.
func openMember(f *zip.File) (member, error) {
	m := member{File: f}
	if f.UncompressedSize64 > bombBytes && f.UncompressedSize64/maxGrowth > f.CompressedSize64 {
		return m, fmt.Errorf("%s: %d bytes would decompress to %d, which is implausible for weights: rejected as a zip bomb", f.Name, f.CompressedSize64, f.UncompressedSize64)
	}
	if f.Method != zip.Store {
		return m, nil
	}
	if f.CompressedSize64 != f.UncompressedSize64 {
		return m, fmt.Errorf("%s: the zip archive is corrupt: an uncompressed member has two sizes, %d and %d", f.Name, f.CompressedSize64, f.UncompressedSize64)
	}
	raw, err := f.OpenRaw()
	if err != nil {
		return m, fmt.Errorf("%s: %w", f.Name, err)
	}
	m.plain, _ = raw.(*io.SectionReader)
	return m, nil
}

// open implements source. If the whole member is read, its checksum is verified at the end.
func (m member) open(offset, n int64) (io.ReadCloser, error) {
	if m.plain != nil && (offset > 0 || uint64(n) < m.UncompressedSize64) {
		return io.NopCloser(io.NewSectionReader(m.plain, offset, n)), nil
	}
	r, err := m.Open()
	if err != nil {
		return nil, err
	}
	if _, err := io.CopyN(io.Discard, r, offset); err != nil {
		return nil, errors.Join(fmt.Errorf("%s is corrupt: %w", m.Name, ended(err)), r.Close())
	}
	return r, nil
}

// readAll reads a member of at most limit bytes.
func (m member) readAll(limit uint64) (b []byte, err error) {
	if m.UncompressedSize64 > limit {
		return nil, fmt.Errorf("%s has %d bytes, the limit is %d", m.Name, m.UncompressedSize64, limit)
	}
	r, err := m.Open()
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	b = make([]byte, m.UncompressedSize64)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, fmt.Errorf("%s is corrupt: %w", m.Name, ended(err))
	}
	return b, checkEnd(r)
}
