package arrays

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"os"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/pages"
	"github.com/dlnode/dlnode/internal/sys/files"
)

// ReadCachedIDX is [ReadIDX] for a file in the download cache. Decompressing MNIST would take longer than the rest of a node's startup,
// so it keeps a decompressed copy next to the file, under its name without ".gz". The copy is verified against the size and
// CRC-32 in the gzip trailer.
func ReadCachedIDX(path string, log *slog.Logger) (*IDX, error) {
	plain, compressed := strings.CutSuffix(path, ".gz")
	if !compressed {
		return ReadIDX(path)
	}
	if err := files.Sweep(plain); err != nil {
		log.Warn("the cache may contain a partly decompressed file from a killed process", "error", err)
	}
	want, err := readTrailer(path)
	if err != nil {
		return nil, err
	}
	x, err := readCopy(plain, want)
	if err == nil {
		return x, nil
	}
	if files.IgnoreMissing(err) != nil {
		log.Warn("a decompressed file in the cache is corrupt; recreating it", "error", err)
	}
	if x, err = ReadIDX(path); err != nil {
		return nil, err
	}
	if err := writeIDXFile(plain, x); err != nil {
		log.Info("cannot cache the decompressed file, so it is decompressed at every start", "error", err)
	}
	return x, nil
}

// trailer is the end of a gzip file.
type trailer struct{ crc, size uint32 }

func readTrailer(path string) (t trailer, err error) {
	f, err := os.Open(path)
	if err != nil {
		return t, err
	}
	defer f.Close() // only read from
	var b [8]byte
	if _, err := f.Seek(-int64(len(b)), io.SeekEnd); err != nil {
		return t, fmt.Errorf("%s: %w", path, errTruncated)
	}
	if _, err := io.ReadFull(f, b[:]); err != nil {
		return t, fmt.Errorf("%s: %w", path, truncated(err))
	}
	return trailer{binary.LittleEndian.Uint32(b[:4]), binary.LittleEndian.Uint32(b[4:])}, nil
}

// readCopy reads and verifies a decompressed copy.
func readCopy(path string, want trailer) (*IDX, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close() // only read from
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if size := info.Size(); size > MaxIDXBytes || uint32(size) != want.size {
		return nil, fmt.Errorf("%s: %d bytes, want %d", path, size, want.size)
	}
	b := pages.Make[byte](int(want.size))
	if _, err := io.ReadFull(f, b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if crc32.ChecksumIEEE(b) != want.crc {
		return nil, fmt.Errorf("%s: its checksum does not match the compressed file", path)
	}
	in := &countingReader{r: bytes.NewReader(b)}
	dims, size, err := readIDXHeader(in, MaxIDXBytes)
	if err == nil && size != int64(len(b))-in.n {
		err = fmt.Errorf("%d bytes of data, want %d", int64(len(b))-in.n, size)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &IDX{Dims: dims, Data: b[in.n:]}, nil
}

// writeIDXFile writes a file atomically.
func writeIDXFile(path string, x *IDX) error {
	b := []byte{0, 0, idxUbyte, byte(len(x.Dims))}
	for _, d := range x.Dims {
		b = binary.BigEndian.AppendUint32(b, uint32(d))
	}
	return files.Replace(path, append(b, x.Data...))
}
