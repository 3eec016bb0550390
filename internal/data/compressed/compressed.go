// Package compressed recognizes and decompresses gzip, zstd and bzip2 streams by their first bytes.
package compressed

import (
	"bufio"
	"bytes"
	"compress/bzip2"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/dlnode/dlnode/internal/data/feed"
)

// HeadBytes is the number of leading bytes that [Is] needs.
const HeadBytes = 10

// maxWindow bounds the memory of a zstd decoder. The zstd program has the same default.
const maxWindow = 128 << 20

var extensions = []string{".gz", ".gzip", ".zst", ".zstd", ".bz2"}

// TrimExtension returns a file name without the extension of a supported compression.
func TrimExtension(name string) string {
	if ext := path.Ext(name); slices.Contains(extensions, strings.ToLower(ext)) {
		return strings.TrimSuffix(name, ext)
	}
	return name
}

// Is reports whether head is the start of a stream that [NewReader] decompresses.
func Is(head []byte) bool { return isGzip(head) || isZstd(head) || isBzip2(head) }

func isGzip(head []byte) bool { return bytes.HasPrefix(head, []byte("\x1f\x8b")) }

// isZstd also accepts a skippable frame, with which pzstd begins a file.
func isZstd(head []byte) bool {
	return bytes.HasPrefix(head, []byte("\x28\xb5\x2f\xfd")) || bytes.HasPrefix(head, []byte("\x50\x2a\x4d\x18"))
}

// isBzip2 also checks the signature of the first block, or of the end of the stream, since a text may begin with BZh.
func isBzip2(head []byte) bool {
	if len(head) < HeadBytes || string(head[:3]) != "BZh" {
		return false
	}
	block := string(head[4:HeadBytes])
	return block == "1AY&SY" || block == "\x17\x72\x45\x38\x50\x90"
}

// NewReader returns the decompressed content of b, or b itself if it is not compressed. The result needs no closing.
func NewReader(b *bufio.Reader) (*bufio.Reader, error) {
	head := feed.Head(b, HeadBytes)
	var plain io.Reader
	input := &counter{in: b}
	switch {
	case isGzip(head):
		z, err := gzip.NewReader(b)
		if err != nil {
			return nil, fmt.Errorf("gzip header: %w", err)
		}
		plain = z
	case isZstd(head): // without concurrency, the decoder starts no goroutine
		z, err := zstd.NewReader(input, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxWindow))
		if err != nil {
			return nil, fmt.Errorf("zstd: %w", err)
		}
		plain = &bounded{decoder: zstdReader{z}, input: input}
	case isBzip2(head):
		plain = &bounded{decoder: bzip2.NewReader(input), input: input}
	default:
		return b, nil
	}
	return bufio.NewReaderSize(plain, b.Size()), nil
}

// zstdReader adds advice to the error for a large window.
type zstdReader struct{ decoder *zstd.Decoder }

func (z zstdReader) Read(p []byte) (int, error) {
	n, err := z.decoder.Read(p)
	if errors.Is(err, zstd.ErrWindowSizeExceeded) || errors.Is(err, zstd.ErrDecoderSizeExceeded) {
		err = fmt.Errorf("the zstd window exceeds %d MiB (decompress the file with zstd -d --long=31)", maxWindow>>20)
	}
	return n, err
}
