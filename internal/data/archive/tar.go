package archive

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/dlnode/dlnode/internal/data/compressed"
)

func (s *Source) listGzip(ctx context.Context, tmp string) (*Files, error) {
	temp, err := compressed.Unpack(ctx, s.file, tmp, nil)
	if err != nil {
		return nil, err
	}
	files, err := s.listTar(ctx, temp)
	if err != nil {
		return nil, errors.Join(err, temp.Close())
	}
	files.temp = temp
	return files, nil
}

// Plain opens a file. It decompresses gzip, zstd and bzip2 into a temporary file in the directory tmp.
func Plain(ctx context.Context, path, tmp string) (*os.File, error) {
	return compressed.Open(ctx, path, tmp, nil)
}

// listTar lists the members of a tar and their offsets. A tar.Reader reads no byte after a
// header, so the offset is that of the underlying reader.
func (s *Source) listTar(ctx context.Context, f *os.File) (*Files, error) {
	files := &Files{Path: s.path, skipSystem: s.Tidy, data: f}
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	in := io.NewSectionReader(f, 0, info.Size())
	for r := tar.NewReader(in); ; {
		h, err := r.Next()
		at, _ := in.Seek(0, io.SeekCurrent) // never fails there
		if err == io.EOF {
			if err := checkTarEnd(f, at); err != nil {
				return nil, fmt.Errorf("offset %d: %w", at, err)
			}
			return files, nil
		}
		if err := errors.Join(err, ctx.Err()); err != nil {
			return nil, fmt.Errorf("offset %d: %w", at, err)
		}
		if err := files.addTar(h, at, info.Size()-at); err != nil {
			return nil, fmt.Errorf("offset %d: %w", at, err)
		}
	}
}

// checkTarEnd checks that the block before offset at is one of the zero blocks that end a tar. Without them the tar may have been
// truncated between two members.
func checkTarEnd(f *os.File, at int64) error {
	var last [512]byte
	if at < int64(len(last)) {
		return errors.New("the tar archive has no members")
	}
	if _, err := f.ReadAt(last[:], at-int64(len(last))); err != nil {
		return err
	}
	if last != [512]byte{} {
		return errors.New("the file is truncated: the tar end-of-archive marker is missing")
	}
	return nil
}

// addTar appends a member whose content starts at offset at, with left bytes remaining in the archive.
func (f *Files) addTar(h *tar.Header, at, left int64) error {
	is := kindFile
	switch h.Typeflag {
	case tar.TypeReg, tar.TypeGNUSparse:
	case tar.TypeDir:
		is = kindDir
	case tar.TypeSymlink, tar.TypeLink:
		is = kindLink
	default:
		return nil // devices and comments
	}
	if h.Typeflag == tar.TypeGNUSparse || h.PAXRecords["GNU.sparse.major"] != "" || h.PAXRecords["GNU.sparse.size"] != "" {
		return fmt.Errorf("member %q is sparse (sparse files are not supported)", h.Name)
	}
	if is == kindFile && (h.Size < 0 || h.Size > left) {
		return fmt.Errorf("member %q has %d bytes, but only %d remain in the archive", h.Name, h.Size, left)
	}
	return f.add(h.Name, is, h.Size, at)
}
