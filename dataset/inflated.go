package dataset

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

// Every node reads a published data set when it starts. To inflate the images of MNIST takes longer than everything else until its
// first step, so the cache keeps them inflated, too: beside the compressed file, under its name without ".gz". Such a copy is
// checked by the length and the CRC-32 at the end of the compressed file, as if that were inflated again.

// readInflated is readIDXFile for a file in the cache.
func readInflated(path string, log *slog.Logger) (*IDX, error) {
	plain, compressed := strings.CutSuffix(path, ".gz")
	if !compressed {
		return readIDXFile(path)
	}
	if err := files.Sweep(plain); err != nil {
		log.Warn("the cache may have half an inflated file, of a process that was killed", "error", err)
	}
	want, err := readTrailer(path)
	if err != nil {
		return nil, err
	}
	x, err := readCopy(plain, want)
	if err == nil {
		return x, nil
	}
	if ignoreMissing(err) != nil {
		log.Warn("an inflated file in the cache is damaged and is made again", "error", err)
	}
	if x, err = readIDXFile(path); err != nil {
		return nil, err
	}
	if err := writeIDXFile(plain, x); err != nil {
		log.Info("the cache can't keep an inflated file, so each start inflates it again", "error", err)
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

// readCopy reads an inflated file, if it is undamaged.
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
	b := pages.Bytes(int(want.size))
	if _, err := io.ReadFull(f, b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	if crc32.ChecksumIEEE(b) != want.crc {
		return nil, fmt.Errorf("%s: its checksum is not that of the compressed file", path)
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

// writeIDXFile writes a file that other processes see whole or not at all.
func writeIDXFile(path string, x *IDX) error {
	b := []byte{0, 0, idxUbyte, byte(len(x.Dims))}
	for _, d := range x.Dims {
		b = binary.BigEndian.AppendUint32(b, uint32(d))
	}
	return files.Replace(path, append(b, x.Data...))
}
