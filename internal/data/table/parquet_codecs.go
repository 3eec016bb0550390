package table

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/andybalholm/brotli"
	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	spec "github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

// This file decompresses pages into the size that their headers declare. The library's codecs would grow the buffer.

var errExpands = errors.New("it expands beyond the size that its header declares")

// decompress returns the content of a page in the memory of dst, and fails if it is longer than dst.
func decompress(codec spec.CompressionCodec, dst, src []byte) ([]byte, error) {
	switch codec {
	case spec.Snappy:
		if n, _ := snappy.DecodedLen(src); n > len(dst) { // Decode reports an invalid length
			return nil, errExpands
		}
		return snappy.Decode(dst, src)
	case spec.Zstd:
		return decompressZstd(dst, src)
	case spec.Gzip:
		in := gzipReaders.Get().(*gzip.Reader)
		defer gzipReaders.Put(in)
		if err := in.Reset(bytes.NewReader(src)); err != nil {
			return nil, err
		}
		return readWithin(dst, in)
	case spec.Brotli:
		return readWithin(dst, brotli.NewReader(bytes.NewReader(src)))
	case spec.Lz4:
		if content, ok := decompressHadoop(dst, src); ok {
			return content, nil
		}
		fallthrough // early versions of Arrow wrote no frames
	case spec.Lz4Raw:
		n, err := lz4.UncompressBlock(src, dst)
		if err != nil { // LZ4 has one error for both
			return nil, fmt.Errorf("its LZ4 is invalid, or %w", errExpands)
		}
		return dst[:n], nil
	}
	return nil, fmt.Errorf("the compression %v is not supported", codec)
}

var (
	gzipReaders = sync.Pool{New: func() any { return new(gzip.Reader) }}
	zstdDecoder = sync.OnceValues(func() (*zstd.Decoder, error) { // DecodeAll is safe for concurrent use
		return zstd.NewReader(nil, zstd.WithDecoderConcurrency(0), zstd.WithDecodeAllCapLimit(true))
	})
)

func decompressZstd(dst, src []byte) ([]byte, error) {
	decoder, err := zstdDecoder()
	if err != nil {
		return nil, err
	}
	content, err := decoder.DecodeAll(src, dst[:0]) // it is faster with the spare capacity of dst
	if errors.Is(err, zstd.ErrDecoderSizeExceeded) || len(content) > len(dst) {
		return nil, errExpands
	}
	return content, err
}

// readWithin reads a whole stream into dst.
func readWithin(dst []byte, in io.Reader) ([]byte, error) {
	content := bytes.NewBuffer(dst[:0])
	if _, err := content.ReadFrom(io.LimitReader(in, int64(len(dst))+1)); err != nil {
		return nil, err
	}
	if content.Len() > len(dst) {
		return nil, errExpands
	}
	return content.Bytes(), nil
}

// decompressHadoop reads blocks of LZ4, each of which follows its two sizes. ok is false if src has another form.
func decompressHadoop(dst, src []byte) (content []byte, ok bool) {
	const sizesBytes = 8
	filled := 0
	for len(src) >= sizesBytes {
		plain, stored := int64(binary.BigEndian.Uint32(src)), int64(binary.BigEndian.Uint32(src[4:]))
		if src = src[sizesBytes:]; stored > int64(len(src)) {
			return nil, false
		}
		n, err := lz4.UncompressBlock(src[:stored], dst[filled:])
		if err != nil || int64(n) != plain {
			return nil, false
		}
		src, filled = src[stored:], filled+n
	}
	return dst[:filled], len(src) == 0
}
